seatrial: 2
name: pause
about: Pause three nodes for longer than their peers' timeout. They must reconnect and catch up.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 12s, pause: {pick: 3}, name: asleep}
expect:
  - {after: asleep, within: 12s, hold: 3s, that: degree_recovers}
