seatrial: 2
name: isolate-leader
about: Cut the leader or proposer off from all other nodes.
network: network.yaml
needs: [peers, leader]
timeline:
  - {for: 1.5 failovers, isolate: {pick: any 1}, role: [leader, proposer], name: isolation}
