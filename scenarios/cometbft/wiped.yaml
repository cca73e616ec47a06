seatrial: 1
name: cometbft-wiped
about: Kill a validator and wipe its disk, restoring only its set-up files. It must sync all blocks from its peers and rejoin consensus.
network: network.yaml
timeline:
  - {at: 4s, for: 5s, kill: {pick: f, wipe: true}, name: crash}
# A node that is behind fetches blocks before it votes: docs.cometbft.com/v0.38/core/block-sync.
expect:
  - {before: faults, that: [connected, synced, {agree: head}]}
  - {after: crash, within: 15s, that: [connected, synced, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see load.yaml).
