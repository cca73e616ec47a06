seatrial: 2
name: spacemesh-time-skew
about: Set the clocks of 20% of the smeshers back by 3 s, which is longer than a Hare round.
parameters: {smeshers: 4}
network: network.yaml
recovery: 10 layers
timeline:
  - {at: next layer, for: 2 layers, clock: {pick: 20%, offset: -3s}, name: skew}
expect:
  - {before: faults, within: 6 epochs, that: [synced, height >= 11]}
  - {after: skew, within: 10 layers, hold: 2 layers, that: synced}
