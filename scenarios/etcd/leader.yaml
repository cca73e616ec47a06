seatrial: 1
name: etcd-leader
about: Isolate the leader for 12 s. The other members must elect a new leader, and the old one must step down.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, isolate: {where: leader}, name: headless}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Leader failure")
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}, {progress: height}]}
  - {during: headless, within: 6s, that: [{is: leader, of: headless.rest, share: exactly 1}, {progress: {fact: height, of: headless.rest}}]}
  - {during: headless, within: 6s, that: {is: has_leader == 0, of: headless}}
  - {after: headless, within: 15s, that: [connected, {is: leader, share: exactly 1}, {agree: leader_id}, {agree: {fact: head, lag: 10}}, {progress: height}]}
  - {always: [no_crash, {no_conflict: head}, {never_back: height}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
