seatrial: 1
name: etcd-f
about: Kill two of five members for 12 s. The others must keep accepting writes, electing a new leader if needed, and the two must catch up.
network: network.yaml
timeline:
  - {at: 2s, for: 12s, kill: {pick: f}, name: few}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Minor followers failure", "Leader failure")
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}, {progress: height}]}
  - {during: few, within: 6s, that: [{is: leader, but: few, share: exactly 1}, {progress: {fact: height, but: few}}]}
  - {after: few, within: 15s, hold: 3s, that: [connected, {agree: leader_id}, {agree: {fact: head, lag: 10}}, {progress: height}]}
  - {always: [no_crash, {no_conflict: head}, {never_back: height}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
