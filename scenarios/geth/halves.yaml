seatrial: 1
name: geth-halves
about: Partition four signers into halves for 16 s, then kill one, then skew one clock. Sometimes the halves never agree on a head again, and the verdict is violated (see README.md).
network: network.yaml
timeline:
  - {at: 2s, for: 16s, partition: halves, name: split}
  - {at: end of split + 28s, for: 8s, kill: {pick: f}, name: crash}
  - {at: end of crash + 24s, for: 8s, clock: {pick: f, offset: +10s}, name: skew}
define:
  healthy: [connected, synced, {agree: head}, {progress: height}]
# A signer may sign only one of any three consecutive blocks, so progress needs a majority: EIP-225, SIGNER_LIMIT.
expect:
  - {before: faults, that: healthy}
  - {during: split, within: 6s, that: {stalled: height}}
  - {after: split, within: 24s, that: healthy}
  - {during: crash, within: 2s, that: {progress: height}}
  - {after: crash, within: 20s, that: healthy}
  - {during: skew, within: 2s, that: {progress: {fact: height, but: skew}}}
  # The skewed signer stays on its own fork until its last block's timestamp has passed: up to 10 s.
  - {after: skew, within: 24s, that: healthy}
  - {always: [no_crash, fork_depth <= 3]}
# Intended blind spots: a rollback, because a reorg to a heavier chain may lower the height;
# and a lost write, because there is no workload (see load.yaml).
