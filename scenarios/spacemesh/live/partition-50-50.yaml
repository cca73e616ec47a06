seatrial: 2
name: spacemesh-partition-50-50
about: Partition the smeshers 50/50 for one epoch. Both sides reach the PoET server, and must converge within eight epochs.
parameters: {smeshers: 4}
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: next epoch - 1 layer, for: 1 epoch, partition: {sides: [50%, rest]}, name: split}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11]}
  - {after: split, within: 8 epochs, hold: 2 layers, that: synced}
