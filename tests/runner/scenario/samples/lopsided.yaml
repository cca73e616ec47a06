seatrial: 2
name: lopsided
about: A fifth is cut off from the rest; only the large side finalizes.
seed: 3
network: {driver: local, nodes: {count: 10, use: devnet, layer: 500ms, zones: [x, y]}}
define:
  one_chain: [{agree: head}, {progress: height}]
  healthy: [connected, one_chain]
timeline:
  - {at: 5s, for: 10s, partition: {sides: {few: 20%, many: rest}}, name: cut-off}
  - {at: end of cut-off + 20s, for: 10s, partition: zones, name: by-letters}
expect:
  - {before: faults, that: healthy}
  - {during: cut-off, within: 3s, that: [{stalled: {fact: finalized, of: cut-off.few}}, {progress: {fact: finalized, of: cut-off.many}}]}
  - {after: faults, within: 20s, that: healthy}
  - {always: [{no_conflict: finalized}, no_crash]}
