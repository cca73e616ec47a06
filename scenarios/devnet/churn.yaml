seatrial: 2
name: churn
about: Replace four nodes with new nodes that have empty disks, within half a minute. Finalization must continue.
network:
  driver: local
  nodes: {count: 10, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 24s, churn: {leave: 10/m, join: 10/m}, name: churn}
