seatrial: 2
name: upgrade-in-partition
about: Partition two nodes from the rest during a rolling upgrade. The network must converge with mixed versions after the heal, and again after the rollback.
network:
  driver: local
  nodes: {count: 10, use: devnet, layer: 500ms, version: v1, versions: {v2: {}}}
timeline:
  - {at: 2s, for: 24s, upgrade: {pick: 6, to: v2}, roll: {next: synced, within: 10s, batch: 2}, name: upgrade}
  - {at: upgrade + 2s, for: 8s, partition: {sides: {small: 2, big: rest}}, name: split}
expect:
  - {during: upgrade, that: {is: version == v2, of: upgrade}}
  - {after: split, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}  # while the versions are mixed
  - {after: upgrade, within: 8s, hold: 3s, that: version == v1}
