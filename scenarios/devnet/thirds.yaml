seatrial: 1
name: thirds
about: Partition the network into thirds, none of which can finalize. The nodes must converge on one chain after the heal.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, partition: thirds, name: three}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: three, within: 3s, that: [components == 3, {stalled: finalized}]}
  - {after: three, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
