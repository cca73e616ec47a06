seatrial: 2
name: partition-thirds
about: Split the network into three sides, so that none has a quorum.
network: network.yaml
needs: [peers, three_validators]
timeline:
  - {for: 0.5 deadlines, partition: {shape: thirds, by: stake}, name: split-thirds}
