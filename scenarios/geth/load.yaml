seatrial: 1
name: geth-load
about: Send transactions during a partition and a signer crash. Every acknowledged transaction must be in the chain exactly once.
network: network.yaml
workload: {send: {use: evm, key: {file: keys/g1}}, rate: 20/s, find: {behind: 2, within: 60s}}
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {at: end of split + 20s, for: 8s, kill: {pick: f}, name: crash}
expect:
  - {before: faults, that: [connected, synced, {agree: head}, {progress: height}]}
  - {after: faults, within: 40s, that: [connected, synced, {agree: head}, {progress: height}, {serves: {latency: 12s, each: true}}]}
  - {always: [no_crash, nothing_lost, nothing_twice]}
# Intended blind spot: a rollback, because a reorg to a heavier chain may lower the height.
