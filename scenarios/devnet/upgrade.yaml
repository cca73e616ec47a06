seatrial: 2
name: upgrade
about: Upgrade the nodes one at a time. Finalization must continue while old and new versions are mixed.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms, version: v1, versions: {v2: {}}}
timeline:
  - {at: 2s, upgrade: {of: nodes, to: v2}, roll: 4s, name: upgrade}
expect:
  - {before: faults, that: version == v1}
  - {after: upgrade, within: 8s, hold: 3s, that: version == v2}
