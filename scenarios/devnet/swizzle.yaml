seatrial: 2
name: swizzle
about: Isolate five nodes one by one, then reconnect them in a different order. All nodes must end on the same chain.
seed: 11
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, onset: 5s, for: 10s, heal: 5s, isolate: {pick: 5}, name: swizzle}
