seatrial: 1
name: deployed-etcd
about: Deploy three etcd members and isolate the leader. The others must elect a new leader, and no acknowledged write may be lost.
parameters: {image: "quay.io/coreos/etcd:v3.5.15"}
network: compose-network.yaml
workload: {send: etcd, rate: 10/s}
timeline:
  - {at: 1s, for: 12s, isolate: {where: leader}, name: headless}
expect:
  - {before: faults, within: 90s, that: [connected, {is: leader, share: exactly 1}]}
  - {during: headless, within: 9s, that: {is: leader, of: headless.rest, share: exactly 1}}
  - {after: headless, within: 15s, that: [connected, {is: leader, share: exactly 1}, {agree: leader_id}, {progress: height}]}
  - {always: [no_crash, nothing_lost, {never_back: height}]}
# Intended blind spot: a fork, because the etcd preset reports no hashes (the 'etcd' example shows how to add them).
