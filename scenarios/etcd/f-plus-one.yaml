seatrial: 2
name: etcd-f-plus-one
about: Kill three of five members for 12 s. The other two must have no leader and accept no writes, and no revision may be lost.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 12s, kill: {pick: f+1}, name: many}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Majority failure")
expect:
  - {during: many, within: 6s, that: [{is: has_leader == 0, but: many}, {stalled: {fact: height, but: many}}]}
  - {always: {no_conflict: head}}
