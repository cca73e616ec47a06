seatrial: 2
name: cometbft-f
about: Kill f validators (the most that the network tolerates), three times. Blocks must continue, and restarted validators must catch up.
network: network.yaml
timeline:
  # A killed proposer delays a block by about 6 s, so the fault is long enough to show blocks after that.
  - {at: 2s, for: 12s, kill: {pick: f}, repeat: {times: 3, every: 25s, redraw: true}, name: crash}
# Less than a third of the voting power may fail: docs.cometbft.com/v0.38/introduction, "Consensus Overview".
expect:
  - {during: crash, within: 2s, that: [{progress: finalized}, {agree: head}]}
  - {after: crash, within: 9s, that: prefix_intact}
