seatrial: 2
name: geth-load
about: Send transactions during a partition and a signer crash. Every acknowledged transaction must be in the chain exactly once.
network: network.yaml
workload: {send: {use: evm, key: {file: keys/g1}}, rate: 20/s, find: {behind: 2, within: 60s}}
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {for: 8s, kill: {pick: f}, name: crash}
