seatrial: 2
name: avalanche-power-loss
about: Cut the power of all validators, whose default database never syncs its writes. Requires root.
parameters: {keys: keys, release: good}
network: ../avalanche/network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 2s, power_loss: validators, name: blackout}
