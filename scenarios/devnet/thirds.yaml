seatrial: 2
name: thirds
about: Partition the network into thirds, none of which can finalize. The nodes must converge on one chain after the heal.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, partition: thirds, name: three}
expect:
  - {during: three, within: 3s, that: [components == 3, {stalled: finalized}]}
