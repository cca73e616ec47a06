seatrial: 2
name: crash-f-plus-one
about: Kill just enough nodes to halt the network. They must rejoin the survivors, who have moved on to later rounds.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, kill: {pick: f+1, by: stake}, name: crash-f-plus-one}
