seatrial: 2
name: etcd-power-loss
about: Cut the power of all members while clients write unique keys. Every acknowledged write must survive. Requires root.
network: network.yaml
limits: {lose_quorum: true}
# https://etcd.io/docs/v3.6/learning/api_guarantees
timeline:
  - {at: 3s, for: 2s, power_loss: nodes, name: outage}
expect:
  - {always: {no_conflict: head}}
