seatrial: 1
name: churn
about: Replace four nodes with new nodes that have empty disks, within half a minute. Finalization must continue.
network:
  driver: local
  nodes: {count: 10, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 24s, churn: {leave: 10/m, join: 10/m}, name: churn}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: churn, within: 2s, that: {progress: finalized}}
  - {after: churn, within: 12s, hold: 3s, that: [connected, {agree: head}, synced, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
