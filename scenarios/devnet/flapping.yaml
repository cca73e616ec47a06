seatrial: 2
name: flapping
about: Repeatedly cut one link and isolate one node. No peer may stay banned afterwards.
network:
  driver: local
  nodes: {count: 8, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 12s, cut: {between: [n3, n4]}, flap: {every: 4s, for: 2s}, name: wire}
  - {at: 2s, for: 12s, isolate: n5, flap: {every: 6s, for: 4s}, name: node}  # longer than the nodes' 3 s timeout
expect:
  - {after: faults, within: 12s, hold: 3s, that: degree_recovers}
