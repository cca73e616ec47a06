seatrial: 2
name: power-loss
about: Cut the power of all nodes. No acknowledged write may be lost, and no final block replaced.
network: network.yaml
limits: {lose_quorum: true}
waive: {check: never_back, steps: outage, reason: a node may resume from an earlier block}
timeline:
  - {for: 3s, power_loss: nodes, name: outage}
