seatrial: 1
name: etcd-f-plus-one
about: Kill three of five members for 12 s. The other two must have no leader and accept no writes, and no revision may be lost.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 12s, kill: {pick: f+1}, name: many}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Majority failure")
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}, {progress: height}]}
  - {during: many, within: 6s, that: [{is: has_leader == 0, but: many}, {stalled: {fact: height, but: many}}]}
  - {after: many, within: 15s, hold: 3s, that: [connected, {agree: leader_id}, {agree: {fact: head, lag: 10}}, {progress: height}]}
  - {always: [no_crash, {no_conflict: head}, {never_back: height}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
