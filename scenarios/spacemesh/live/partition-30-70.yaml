seatrial: 2
name: spacemesh-partition-30-70
about: Partition the smeshers 30/70 for one epoch. Both sides reach the PoET server, and must converge within four epochs.
parameters: {smeshers: 4}
network: network.yaml
recovery: 4 epochs
timeline:
  - {at: next epoch - 1 layer, for: 1 epoch, partition: {sides: [30%, rest]}, name: split}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11]}
  - {after: split, within: 4 epochs, hold: 2 layers, that: synced}
