seatrial: 1
name: halves
about: Partition the network into halves for 8 s. Neither side may finalize; within 10 s of the heal, the nodes must reconnect, agree and finalize again.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: split, within: 1s, that: [components == 2, matches_model]}
  - {during: split, within: 3s, that: {stalled: finalized}}
  - {after: split, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: height}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
