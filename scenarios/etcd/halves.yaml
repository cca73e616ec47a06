seatrial: 1
name: etcd-halves
about: Partition five members 3/2 for 12 s. Only the majority may have a leader and accept writes; all members must converge after the heal.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, partition: halves, name: split}
# Documented behaviour: https://etcd.io/docs/v3.4/op-guide/failures/ ("Network partition").
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}, {progress: height}]}
  - {during: split, within: 6s, that: [{is: leader, of: split.a, share: exactly 1}, {progress: {fact: height, of: split.a}}]}
  - {during: split, within: 6s, that: [{is: has_leader == 0, of: split.b}, {stalled: {fact: height, of: split.b}}]}
  - {after: split, within: 15s, hold: 3s, that: [connected, {is: leader, share: exactly 1}, {agree: leader_id}, {agree: {fact: head, lag: 10}}, {progress: height}]}
  - {always: [no_crash, {no_conflict: head}, {never_back: height}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
