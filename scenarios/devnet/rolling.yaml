seatrial: 2
name: rolling
about: Restart the nodes one at a time, waiting for each to sync. Afterwards, they must agree on the chain and state and keep finalizing.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, restart: {of: nodes, signal: term}, roll: {next: synced, within: 10s}, name: rolling}
