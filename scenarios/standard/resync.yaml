seatrial: 2
name: resync
about: Let the chain grow, and wipe one node's disk. Once it has synced, crash it on the data that it wrote itself.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 1 failover, for: 3s, kill: {pick: 1, wipe: true}, name: resync}
  - {for: 3s, kill: resync, name: crash}
