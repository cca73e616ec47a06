seatrial: 2
name: etcd-halves
about: Partition five members 3/2 for 12 s. Only the majority may have a leader and accept writes; all members must converge after the heal.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, partition: halves, name: split}
# Documented behaviour: https://etcd.io/docs/v3.4/op-guide/failures/ ("Network partition").
expect:
  - {during: split, within: 6s, that: {is: leader, of: split.a, share: exactly 1}}
  - {during: split, within: 6s, that: [{is: has_leader == 0, of: split.b}, {stalled: {fact: height, of: split.b}}]}
  - {always: {no_conflict: head}}
