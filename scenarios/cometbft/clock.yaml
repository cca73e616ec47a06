seatrial: 1
name: cometbft-clock
about: Skew the clocks of f validators (the most that the network tolerates), first 1 h ahead, then 30 s behind. Blocks must continue, with correct timestamps.
network: network.yaml
timeline:
  - {at: 2s, for: 8s, clock: {pick: f, offset: +1h}, name: ahead}
  - {at: end of ahead + 10s, for: 8s, clock: {pick: f, offset: -30s}, name: behind}
# Block time is the median of the validators' timestamps, weighted by voting power: docs.cometbft.com/v0.38/spec/consensus/bft-time.
define:
  healthy: [connected, synced, {agree: head}, {progress: finalized}, block_age < 10s]
expect:
  - {before: faults, that: healthy}
  - {during: ahead, within: 2s, that: healthy}
  - {after: ahead, within: 7s, that: healthy}
  - {during: behind, within: 2s, that: healthy}
  - {after: behind, within: 7s, that: healthy}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
