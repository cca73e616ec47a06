seatrial: 2
name: cometbft-f-plus-one
about: Kill f+1 validators, one more than the network tolerates. The chain must halt until they restart, and must not fork.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 9s, kill: {pick: f+1}, name: crash}
# The chain halts if a third of the voting power does not vote: CometBFT specification, consensus.md, "Censorship Attacks".
expect:
  - {during: crash, within: 2s, that: {stalled: finalized}}
  - {after: crash, within: 15s, that: prefix_intact}
