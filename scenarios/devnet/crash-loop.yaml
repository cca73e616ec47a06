seatrial: 2
name: crash-loop
about: Kill two nodes repeatedly, each time soon after they start. The other nodes must keep finalizing, and the two must rejoin.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 15s, kill: {pick: f}, flap: {every: 3s, for: 2s}, name: crash_loop}
