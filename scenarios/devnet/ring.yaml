seatrial: 1
name: ring
about: Partition the network so that every node reaches a different majority. No conflicting blocks may be finalized.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: majorities_ring, name: ring}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: ring, within: 1s, that: matches_model}
  - {after: ring, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
