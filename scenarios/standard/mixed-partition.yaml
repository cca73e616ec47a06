seatrial: 2
name: mixed-partition
about: Upgrade every other node, and cut those nodes off from the old ones.
network: network.yaml
needs: [mixed_versions, peers]
timeline:
  - {upgrade: {to: last version}, role: alternate, name: upgrade}
  - {for: 1.5 failovers, partition: {sides: {new: upgrade, old: rest}}, name: split}
