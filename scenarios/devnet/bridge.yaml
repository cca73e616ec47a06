seatrial: 1
name: bridge
about: Partition the network into halves that share one bridge node. No conflicting blocks may be finalized, and the bridge must stay up.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: {shape: bridge, over: n5}, name: bridged}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: bridged, within: 1s, that: [matches_model, {up: {of: bridged.bridge}}]}
  - {after: bridged, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
