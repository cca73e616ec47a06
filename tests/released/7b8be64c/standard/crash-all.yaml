seatrial: 2
name: crash-all
about: Kill all nodes at once, and start them again from their disks.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 5s, kill: nodes, name: blackout}
