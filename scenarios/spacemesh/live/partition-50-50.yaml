seatrial: 1
name: spacemesh-partition-50-50
about: Partition the smeshers 50/50 for one epoch. Both sides reach the PoET server, and must converge within eight epochs.
parameters: {smeshers: 4}
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: next epoch - 1 layer, for: 1 epoch, partition: {sides: [50%, rest]}, name: split}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11, {agree: head}]}
  - {after: split, within: 8 epochs, hold: 2 layers, that: [connected, synced, {agree: head}, {agree: state}, {progress: {fact: height, interval: 1 layer}}]}
  - {always: no_crash}
# Intended blind spots: a rollback, because the protocol may revert applied layers; and a lost write, because there is no workload.
