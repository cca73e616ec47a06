seatrial: 1
name: etcd-load
about: Write unique keys during a partition and two member crashes. Every acknowledged write must reach every member, and no read may be stale.
network: network.yaml
workload: {send: etcd, rate: 50/s}
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {at: end of split + 8s, for: 6s, kill: {pick: f}, name: crash}
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}]}
  - {during: split, within: 4s, that: {serves: {of: split.a, share: 90%, latency: 1s, each: true}}}
  - {after: faults, within: 15s, that: [connected, {serves: {latency: 1s, each: true}}]}
  # https://etcd.io/docs/v3.6/learning/api_guarantees
  - {always: [no_crash, nothing_lost, no_stale_read, {no_conflict: head}, {never_back: height}]}
