seatrial: 2
name: mixed-partition
about: Upgrade half of the nodes, and cut them off from the old ones.
network: network.yaml
timeline:
  - {upgrade: {pick: any 50%, to: v2}, name: upgrade}
  - {for: 1.5 failovers, partition: {sides: {new: upgrade, old: rest}}, name: split}
