seatrial: 2
name: spacemesh-failed-nodes
about: Kill 60% of the smeshers for eight layers. The others must agree meanwhile, and all must converge afterwards.
parameters: {smeshers: 4}
network: network.yaml
limits: {lose_quorum: true}
recovery: 3 epochs
timeline:
  - {at: next epoch, for: 8 layers, kill: {pick: 60%}, name: failure}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11]}
  # All empty layers have the same state hash, so 'state' alone would miss a fork. Without a Hare quorum, the survivors stall
  # and then apply several layers at once, each on its own timer. Like the system test, this compares hashes and not pace.
  - {during: failure, that: [{agree: {fact: head, but: failure, lag: 8}}, {agree: {fact: state, but: failure, lag: 8}}]}
  - {after: failure, within: 3 epochs, hold: 2 layers, that: synced}
