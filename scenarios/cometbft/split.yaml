seatrial: 2
name: cometbft-split
about: Partition four validators into halves. Use 'seatrial sweep' to measure how recovery time depends on the duration of the partition.
network: network.yaml
parameters: {lasting: 8s}
sweep: {lasting: [4s, 8s, 16s, 32s]}
timeline:
  - {at: 2s, for: $lasting, partition: halves, name: split}
