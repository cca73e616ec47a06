seatrial: 2
name: halves
about: Partition the network into halves for 8 s. Neither side may finalize; after the heal, the nodes must reconnect, agree and finalize again.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
expect:
  - {during: split, within: 1s, that: [components == 2, matches_model]}
  - {during: split, within: 3s, that: {stalled: finalized}}
