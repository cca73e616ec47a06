seatrial: 1
name: pause
about: Pause three nodes for longer than their peers' timeout. They must reconnect and catch up.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 12s, pause: {pick: 3}, name: asleep}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: asleep, within: 12s, hold: 3s, that: [connected, degree_recovers, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
