seatrial: 2
name: deployed-etcd
about: Deploy three etcd members and isolate the leader. The others must elect a new leader, and no acknowledged write may be lost.
parameters: {image: "quay.io/coreos/etcd:v3.5.15"}
network: compose-network.yaml
workload: {send: etcd, rate: 10/s}
timeline:
  - {at: 1s, for: 12s, isolate: {where: leader}, name: headless}
expect:
  - {before: faults, within: 90s, that: {is: leader, share: exactly 1}}
  - {during: headless, within: 9s, that: {is: leader, of: headless.rest, share: exactly 1}}
