seatrial: 1
name: alone
about: Isolate one node for 10 s. The other nodes must keep finalizing, and the isolated node must catch up afterwards.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, isolate: {pick: 1}, name: alone}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: alone, within: 3s, that: [{isolated: {of: alone, graph: reach}}, {progress: {fact: finalized, of: alone.rest}}]}
  - {after: alone, within: 10s, hold: 3s, that: [connected, {agree: head}, lag <= 1, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
