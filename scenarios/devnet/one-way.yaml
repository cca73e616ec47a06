seatrial: 2
name: one-way
about: Drop packets between two nodes in one direction for 12 s. Peer counts must recover afterwards.
network:
  driver: local
  nodes: {count: 8, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 12s, cut: {from: n1, to: n2}, name: deaf}
expect:
  - {during: deaf, within: 2s, that: [matches_model, {progress: height}]}
  - {after: deaf, within: 12s, hold: 3s, that: degree_recovers}
