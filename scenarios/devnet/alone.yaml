seatrial: 2
name: alone
about: Isolate one node for 10 s. The other nodes must keep finalizing, and the isolated node must catch up afterwards.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, isolate: {pick: 1}, name: alone}
expect:
  - {during: alone, within: 3s, that: {isolated: {of: alone, graph: reach}}}
