seatrial: 1
name: cometbft-f-plus-one
about: Kill f+1 validators, one more than the network tolerates. The chain must halt until they restart, and must not fork.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 9s, kill: {pick: f+1}, name: crash}
# The chain halts if a third of the voting power does not vote: CometBFT specification, consensus.md, "Censorship Attacks".
expect:
  - {before: faults, that: [connected, synced, {agree: head}, {progress: finalized}]}
  - {during: crash, within: 2s, that: {stalled: finalized}}
  - {after: crash, within: 15s, that: [connected, synced, {agree: head}, {progress: finalized}, prefix_intact]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
