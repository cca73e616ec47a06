seatrial: 2
name: etcd-load
about: Write unique keys during a partition and two member crashes. Every acknowledged write must reach every member, and no read may be stale.
network: network.yaml
workload: {send: etcd, rate: 50/s}
# https://etcd.io/docs/v3.6/learning/api_guarantees
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {for: 6s, kill: {pick: f}, name: crash}
expect:
  - {during: split, within: 4s, that: {serves: {of: split.a, share: 90%, latency: 1s, each: true}}}
  - {always: {no_conflict: head}}
