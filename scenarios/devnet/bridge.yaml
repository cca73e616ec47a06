seatrial: 2
name: bridge
about: Partition the network into halves that share one bridge node. No conflicting blocks may be finalized, and the bridge must stay up.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: {shape: bridge, over: n5}, name: bridged}
expect:
  - {during: bridged, within: 1s, that: [matches_model, {up: {of: bridged.bridge}}]}
