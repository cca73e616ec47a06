seatrial: 1
name: one-way
about: Drop packets between two nodes in one direction for 12 s. Peer counts must recover afterwards.
network:
  driver: local
  nodes: {count: 8, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 12s, cut: {from: n1, to: n2}, name: deaf}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: deaf, within: 2s, that: [matches_model, {progress: height}]}
  - {after: deaf, within: 12s, hold: 3s, that: [connected, degree_recovers, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
