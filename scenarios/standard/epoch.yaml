seatrial: 2
name: epoch
about: >-
  Keep a node down across an epoch's end. Then kill f other validators, so that the first node must vote
  again.
network: network.yaml
needs: [epoch]
limits: {lose_quorum: true}
timeline:
  - {for: 1.2 epochs, kill: {pick: any 1}, name: crash}
  - {for: 1.5 failovers, kill: {of: nodes, but: crash, pick: any f}, only_if: spare_validator, name: crash-others}
