seatrial: 2
name: consul-node-id
about: Cut the power of a new server. It must start again. Requires root.
parameters: {version: 1.7.3}
network: consul.yaml
timeline:
  - {at: 1s, for: 2s, power_loss: n3, name: outage}
