seatrial: 2
name: partition-f
about: Cut off as many nodes as the network tolerates. The others still have a quorum.
network: network.yaml
timeline:
  - {for: 1.5 failovers, partition: {sides: {small: f, big: rest}, by: stake}, name: split}
