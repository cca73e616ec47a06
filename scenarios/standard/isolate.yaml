seatrial: 2
name: isolate
about: Cut one node off from all others. The gate chooses the leader, or a node of each group.
network: network.yaml
timeline:
  - {for: 1.5 failovers, isolate: {pick: 1}, name: isolation}
