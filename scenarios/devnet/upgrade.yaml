seatrial: 1
name: upgrade
about: Upgrade the nodes one at a time. Finalization must continue while old and new versions are mixed.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms, version: v1, versions: {v2: {}}}
timeline:
  - {at: 2s, upgrade: {of: nodes, to: v2}, roll: 4s, name: upgrade}
expect:
  - {before: faults, that: [connected, {agree: head}, version == v1]}
  - {during: upgrade, within: 2s, that: {progress: finalized}}
  - {after: upgrade, within: 8s, hold: 3s, that: [version == v2, connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
