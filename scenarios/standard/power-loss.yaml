seatrial: 2
name: power-loss
about: Cut the power of all nodes. No acknowledged write may be lost, and no final block replaced.
network: network.yaml
limits: {lose_quorum: true}
waive: {check: never_back, steps: outage, reason: a node may resume from an earlier block}
timeline:
  - {restart: {of: nodes, signal: term}, name: restart}  # a start may rewrite files without syncing them
  # A correct node acknowledges nothing during the stall. A default deadline lasts at least six blocks.
  - {for: 0.2 deadlines, fsync: {of: nodes, stall: true, optional: true}, name: stall-all}
  - {at: end of stall-all - 500ms, for: 3s, power_loss: nodes, name: outage}
