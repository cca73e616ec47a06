seatrial: 1
name: lopsided
about: Partition the network 20/80. The majority must keep finalizing; the minority must halt, and adopt the majority's chain after the heal.
network:
  driver: local
  nodes: {count: 10, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: {sides: {small: 20%, big: rest}}, name: split}
expect:
  - {before: faults, that: [connected, {agree: head}, {progress: finalized}]}
  - {during: split, within: 4s, that: [{stalled: {fact: finalized, of: split.small}}, {progress: {fact: finalized, of: split.big}}]}
  - {after: split, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
