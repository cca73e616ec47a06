seatrial: 2
name: ring
about: Partition the network so that every node reaches a different majority. No conflicting blocks may be finalized.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: majorities_ring, name: ring}
expect:
  - {during: ring, within: 1s, that: matches_model}
