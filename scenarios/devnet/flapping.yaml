seatrial: 1
name: flapping
about: Repeatedly cut one link and isolate one node. No peer may stay banned afterwards.
network:
  driver: local
  nodes: {count: 8, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 12s, cut: {between: [n3, n4]}, flap: {every: 4s, for: 2s}, name: wire}
  - {at: 2s, for: 12s, isolate: n5, flap: {every: 6s, for: 4s}, name: node}  # longer than the nodes' 3 s timeout
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: faults, within: 12s, hold: 3s, that: [connected, degree_recovers, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
