seatrial: 1
name: blackout
about: Kill all nodes and restart them from disk. Finalized blocks must survive, and the chain must resume.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 3s, for: 4s, kill: nodes, name: blackout}
expect:
  - {before: faults, that: [connected, {agree: head}, {progress: finalized}]}
  - {after: blackout, within: 12s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
