seatrial: 2
name: epoch
about: Keep a node down across an epoch's end.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.2 epochs, kill: {pick: any 1}, name: crash}
