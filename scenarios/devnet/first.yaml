seatrial: 1
name: first
about: >-
  Inject a partition, clock skew and a crash into a network of nine nodes. Finalization must stall during the partition,
  and the nodes must reconnect and agree on one chain afterwards.
seed: 7
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
define:
  healthy: [connected, {agree: head}]
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
  - {at: 4s, for: 5s, clock: {of: split.a, pick: 1, offset: +30s}, name: ahead}
  - {at: end of split + 14s, for: 3s, kill: {pick: f}, name: crash}
expect:
  - {before: faults, that: healthy}
  - {during: split, within: 1s, that: components == 2}
  - {during: split, within: 3s, that: {stalled: finalized}}
  - {after: split, within: 10s, hold: 3s, that: [healthy, {progress: height}]}
  - {after: crash, within: 10s, hold: 3s, that: [healthy, {progress: height}]}
  - {after: ahead, within: 12s, that: clock_error < 100ms}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
