seatrial: 2
name: geth-f
about: Kill f signers (the most that the network tolerates). Blocks must continue, and restarted signers must catch up.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, kill: {pick: f}, name: crash}
# A majority of signers is enough to produce blocks: EIP-225, SIGNER_LIMIT.
expect:
  - {during: crash, within: 3s, that: [{agree: head}, {progress: height}]}
  - {always: fork_depth <= 3}
