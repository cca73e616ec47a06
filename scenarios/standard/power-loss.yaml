seatrial: 2
name: power-loss
about: Cut the power of all nodes. No acknowledged write may be lost, and no final block replaced.
network: network.yaml
limits: {lose_quorum: true}
waive: {check: never_back, steps: outage, reason: a node may resume from an earlier block}
timeline:
  - {restart: {of: nodes, signal: term}, name: restart}  # a start may rewrite files without syncing them
  - {for: 3s, fsync: {of: nodes, stall: true, optional: true}, name: stall-all}  # exposes early acknowledgements
  - {at: stall-all + 2s, for: 3s, power_loss: nodes, name: outage}
