seatrial: 2
name: etcd-f
about: Kill two of five members for 12 s. The others must keep accepting writes, electing a new leader if needed, and the two must catch up.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, kill: {pick: f}, name: few}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Minor followers failure", "Leader failure")
expect:
  - {during: few, within: 6s, that: {is: leader, but: few, share: exactly 1}}
  - {always: {no_conflict: head}}
