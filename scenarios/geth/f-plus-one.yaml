seatrial: 2
name: geth-f-plus-one
about: Kill f+1 signers, one more than the network tolerates. Block production must stall, and resume when they restart.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 16s, kill: {pick: f+1}, name: crash}
# A signer may sign only one of any three consecutive blocks, so two signers stall after two blocks: EIP-225, SIGNER_LIMIT.
expect:
  - {during: crash, within: 6s, that: {stalled: height}}
  - {always: fork_depth <= 3}
