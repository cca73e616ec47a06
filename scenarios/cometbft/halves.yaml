seatrial: 2
name: cometbft-halves
about: Partition four validators into halves for 8 s, then kill one, then skew one clock. The network must recover each time and never revert a committed block.
network: network.yaml
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
  - {for: 12s, kill: {pick: f}, name: crash}
  - {for: 6s, clock: {pick: f, offset: +30s}, name: skew}
# A block needs the votes of more than two thirds of the voting power, and committed blocks are final:
# docs.cometbft.com/v0.38/introduction, "Consensus Overview".
expect:
  - {during: split, within: 2s, that: {stalled: finalized}}
  - {during: crash, within: 2s, that: {progress: finalized}}
  # Block time is the median of the validators' timestamps: docs.cometbft.com/v0.38/spec/consensus/bft-time.
  - {during: skew, within: 2s, that: [{progress: finalized}, block_age < 10s]}
  - {after: faults, within: 9s, that: prefix_intact}
