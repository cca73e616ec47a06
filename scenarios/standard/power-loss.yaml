seatrial: 2
name: power-loss
about: Cut the power of all nodes twice. No acknowledged write may be lost, and no final block replaced.
network: network.yaml
limits: {lose_quorum: true}
waive: {check: never_back, steps: [fsync, power_loss], reason: a node may resume from an earlier block}
timeline:
  - {for: 3s, power_loss: nodes, name: outage}
  # The second outage takes the files that a start rewrites, and what was acknowledged before its sync returned.
  - {for: 3s, fsync: {of: nodes, stall: true, optional: true}, name: stall-all}
  - {at: stall-all + 2s, for: 3s, power_loss: nodes, name: second-outage}
