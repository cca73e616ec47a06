seatrial: 2
name: disk-stall
about: >-
  Stall the disk of the leader, or else of the validator with the most stake, or else of a random node. Its
  process keeps running. Once it has recovered, crash it. If the node never calls fsync, the stall is
  listed as not checked. The host needs Linux 5.9.
network: network.yaml
needs: [local, data, fsync]
limits: {lose_quorum: true}
timeline:
  - for: 1.5 failovers
    fsync: {pick: any 1, stall: true, optional: true}
    role: [leader, heaviest, any]
    name: stall
  - {restart: stall, name: crash}
