seatrial: 2
name: crash-f
about: Kill as many nodes as the network tolerates, and start them again.
network: network.yaml
limits: {lose_quorum: true}  # a quorum below one half tolerates the loss of a majority
timeline:
  - {for: 1.5 failovers, kill: {pick: f, by: stake}, name: crash}
