seatrial: 2
name: nats-power-loss
about: Cut the power of all servers, which by default acknowledge messages before fsync. Requires root.
parameters: {version: 2.15.1}
network: nats.yaml
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 2s, for: 2s, power_loss: nodes, name: outage}
