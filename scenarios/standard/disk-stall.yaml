seatrial: 2
name: disk-stall
about: Stall one node's disk while its process keeps running. Once it has recovered, crash it.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, fsync: {pick: 1, stall: true, optional: true}, name: stall}
  - {restart: stall, name: crash}
