seatrial: 2
name: cometbft-clock
about: Skew the clocks of f validators (the most that the network tolerates), first 1 h ahead, then 30 s behind. Blocks must continue, with correct timestamps.
network: network.yaml
timeline:
  - {at: 2s, for: 8s, clock: {pick: f, offset: +1h}, name: ahead}
  - {for: 8s, clock: {pick: f, offset: -30s}, name: behind}
# Block time is the median of the validators' timestamps, weighted by voting power: docs.cometbft.com/v0.38/spec/consensus/bft-time.
define:
  unaffected: [{agree: head}, {progress: finalized}, block_age < 10s]
expect:
  - {during: ahead, within: 2s, that: unaffected}
  - {during: behind, within: 2s, that: unaffected}
