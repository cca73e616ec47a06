seatrial: 2
name: partition-f
about: >-
  Cut off as many nodes as the network tolerates; the others still have a quorum. Then isolate f other
  validators, so that the first ones must vote again.
network: network.yaml
needs: [peers, spare_stake]
timeline:
  - {for: 1.5 failovers, partition: {sides: {small: f, big: rest}, by: stake}, name: split}
  - for: 1.5 failovers
    isolate: {of: nodes, but: split.small, pick: any f}
    only_if: spare_validator
    name: split-others
