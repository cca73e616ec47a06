seatrial: 2
name: partition-halves
about: Split the network into two sides that are as equal as possible.
network: network.yaml
needs: [peers]
timeline:
  - {for: 1.5 failovers, partition: {shape: halves, by: stake}, name: split}
