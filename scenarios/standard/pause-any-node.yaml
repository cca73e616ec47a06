seatrial: 2
name: pause-any-node
about: >-
  Freeze a random node. Then freeze f other validators, so that the first node must vote again. The gate
  runs this only in place of pause-leader.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, pause: {pick: 1}, name: pause}
  - {for: 1.5 failovers, pause: {of: nodes, but: pause, pick: any f}, only_if: spare_validator, name: pause-others}
