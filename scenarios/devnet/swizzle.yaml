seatrial: 1
name: swizzle
about: Isolate five nodes one by one, then reconnect them in a different order. All nodes must end on the same chain.
seed: 11
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, onset: 5s, for: 10s, heal: 5s, isolate: {pick: 5}, name: swizzle}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: swizzle, within: 12s, hold: 3s, that: [connected, {agree: head}, {agree: state}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
