seatrial: 2
name: geth-halves
about: Partition four signers into halves for 16 s, then kill one, then skew one clock. Sometimes the halves never agree on a head again, and the verdict is violated (see README.md).
network: network.yaml
timeline:
  - {at: 2s, for: 16s, partition: halves, name: split}
  - {for: 8s, kill: {pick: f}, name: crash}
  - {for: 8s, clock: {pick: f, offset: +10s}, name: skew}
# A signer may sign only one of any three consecutive blocks, so progress needs a majority: EIP-225, SIGNER_LIMIT.
expect:
  - {during: split, within: 6s, that: {stalled: height}}
  - {during: crash, within: 2s, that: {progress: height}}
  - {during: skew, within: 2s, that: {progress: {fact: height, but: skew}}}
  - {always: fork_depth <= 3}
