seatrial: 1
name: kill-f
about: Kill f nodes, then f+1. Finalization must continue with f down, stall without a fork with f+1 down, and resume when the nodes restart.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
limits: {lose_quorum: true}
timeline:
  - {at: 2s, for: 8s, kill: {pick: f}, name: some}
  - {at: end of some + 14s, for: 8s, kill: {pick: f+1}, name: too_many}
expect:
  - {before: faults, that: [connected, {agree: head}, {progress: finalized}]}
  - {during: some, within: 4s, that: {progress: finalized}}
  - {during: too_many, within: 4s, that: {stalled: finalized}}
  - {after: some, within: 10s, hold: 3s, that: [connected, {agree: head}]}
  - {after: too_many, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
