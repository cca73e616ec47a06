seatrial: 1
name: cometbft-halves
about: Partition four validators into halves for 8 s, then kill one, then skew one clock. The network must recover each time and never revert a committed block.
network: network.yaml
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
  - {at: end of split + 20s, for: 12s, kill: {pick: f}, name: crash}
  - {at: end of crash + 12s, for: 6s, clock: {pick: f, offset: +30s}, name: skew}
define:
  healthy: [connected, synced, {agree: head}, {progress: finalized}]
# A block needs the votes of more than two thirds of the voting power, and committed blocks are final:
# docs.cometbft.com/v0.38/introduction, "Consensus Overview".
expect:
  - {before: faults, that: healthy}
  - {during: split, within: 2s, that: {stalled: finalized}}
  - {after: split, within: 16s, that: [healthy, fresh_final, prefix_intact]}
  - {during: crash, within: 2s, that: {progress: finalized}}
  - {after: crash, within: 9s, that: healthy}
  # Block time is the median of the validators' timestamps: docs.cometbft.com/v0.38/spec/consensus/bft-time.
  - {during: skew, within: 2s, that: [healthy, block_age < 10s]}
  - {after: skew, within: 9s, that: healthy}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
