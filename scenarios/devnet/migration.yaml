seatrial: 2
name: migration
about: Upgrade all nodes, kill one at ever later moments of its first start on the old data, and roll back.
network:
  driver: local
  recovery: 20s
  nodes: {count: 4, use: devnet, layer: 500ms, versions: {v2: {}}}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 15s, upgrade: {to: v2}, name: upgrade}
  - {at: upgrade, for: 12s, interrupt_start: {pick: 1}, name: migration}
