seatrial: 1
name: starved
about: Limit a third of the nodes to 2% of a CPU core and 128 MiB of memory for 15 s. They must lag by at most twenty blocks and catch up, while the others make progress.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 200ms}
timeline:
  - {at: 2s, for: 15s, starve: {pick: 33%, cpu: 2%, memory: 128MiB}, name: slow}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: slow, within: 3s, that: [lag <= 20, {progress: {fact: height, but: slow}}]}
  - {after: slow, within: 15s, hold: 3s, that: [connected, {agree: head}, {progress: height}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
