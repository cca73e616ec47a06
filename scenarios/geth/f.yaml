seatrial: 1
name: geth-f
about: Kill f signers (the most that the network tolerates). Blocks must continue, and restarted signers must catch up.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, kill: {pick: f}, name: crash}
# A majority of signers is enough to produce blocks: EIP-225, SIGNER_LIMIT.
expect:
  - {before: faults, that: [connected, synced, {agree: head}, {progress: height}]}
  - {during: crash, within: 3s, that: [{agree: head}, {progress: height}]}
  - {after: crash, within: 20s, that: [connected, synced, {agree: head}, {progress: height}]}
  - {always: [no_crash, fork_depth <= 3]}
# Intended blind spots: a rollback, because a reorg to a heavier chain may lower the height;
# and a lost write, because there is no workload (see load.yaml).
