seatrial: 2
name: etcd-leader
about: Isolate the leader for 12 s. The other members must elect a new leader, and the old one must step down.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, isolate: {where: leader}, name: headless}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Leader failure")
expect:
  - {during: headless, within: 6s, that: {is: leader, of: headless.rest, share: exactly 1}}
  - {during: headless, within: 6s, that: {is: has_leader == 0, of: headless}}
  - {after: headless, within: 15s, that: [{is: leader, share: exactly 1}, {agree: leader_id}]}
  - {always: {no_conflict: head}}
