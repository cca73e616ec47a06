seatrial: 1
name: spacemesh-time-skew
about: Set the clocks of 20% of the smeshers back by 3 s, which is longer than a Hare round.
parameters: {smeshers: 4}
network: network.yaml
timeline:
  - {at: next layer, for: 2 layers, clock: {pick: 20%, offset: -3s}, name: skew}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11, {agree: head}]}
  - {after: skew, within: 10 layers, hold: 2 layers, that: [connected, synced, {agree: head}, {agree: state}, {progress: {fact: height, interval: 1 layer}}]}
  - {always: no_crash}
# Intended blind spots: a rollback, because the protocol may revert applied layers; and a lost write, because there is no workload.
