seatrial: 2
name: clock-skew
about: >-
  Set one node's clock 2 s ahead and back, and then one node's clock 15 s ahead and back. The host must
  permit Seatrial to trace the nodes.
network: network.yaml
timeline:
  - {for: 1.5 failovers, clock: {pick: 1, offset: +2s}, name: skew}
  - {for: 1.5 failovers, clock: {pick: 1, offset: +15s}, name: skew-far}
