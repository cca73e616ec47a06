seatrial: 2
name: kill-f
about: Kill f nodes, then f+1. Finalization must continue with f down, stall without a fork with f+1 down, and resume when the nodes restart.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 1.6 failovers, kill: {pick: f}, name: some}
  - {for: 8s, kill: {pick: f+1}, name: too_many}
expect:
  - {during: too_many, within: 4s, that: {stalled: finalized}}
