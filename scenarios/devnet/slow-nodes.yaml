seatrial: 2
name: slow-nodes
about: Limit a third of the nodes to 1% of a CPU core (they are mostly idle) and 1 MiB/s of disk I/O for 15 s. They must lag by at most ten blocks and catch up, while the others make progress.
network: {driver: local, nodes: {count: 9, use: devnet}}
timeline:
  - {at: 3s, for: 15s, starve: {pick: 33%, cpu: 1%, disk: 1MiB/s}, name: slow}
expect:
  - {during: slow, that: [lag <= 10, {progress: {fact: height, but: slow}}]}
