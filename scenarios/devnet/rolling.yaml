seatrial: 1
name: rolling
about: Restart the nodes one at a time, waiting for each to sync. Afterwards, they must agree on the chain and state and keep finalizing.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, restart: {of: nodes, signal: term}, roll: {next: synced, within: 10s}, name: rolling}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: rolling, within: 10s, hold: 3s, that: [connected, {agree: head}, {agree: state}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
