seatrial: 2
name: redis-power-loss
about: Cut the power of all servers, which by default sync their append-only file once a second. Requires root.
network: ../redis/network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 3s, for: 2s, power_loss: nodes, name: outage}
