seatrial: 2
name: starved
about: Limit a third of the nodes to 2% of a CPU core and 128 MiB of memory for 15 s. They must lag by at most twenty blocks and catch up, while the others make progress.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 200ms}
timeline:
  - {at: 2s, for: 15s, starve: {pick: 33%, cpu: 2%, memory: 128MiB}, name: slow}
expect:
  - {during: slow, within: 3s, that: [lag <= 20, {progress: {fact: height, but: slow}}]}
