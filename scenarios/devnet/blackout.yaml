seatrial: 2
name: blackout
about: Kill all nodes and restart them from disk. Finalized blocks must survive, and the chain must resume.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 3s, for: 4s, kill: nodes, name: blackout}
