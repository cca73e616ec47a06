seatrial: 2
name: cometbft-wiped
about: Kill a validator and wipe its disk, restoring only its set-up files. It must sync all blocks from its peers and rejoin consensus.
network: network.yaml
# A node that is behind fetches blocks before it votes: docs.cometbft.com/v0.38/core/block-sync.
timeline:
  - {at: 4s, for: 5s, kill: {pick: f, wipe: true}, name: crash}
