seatrial: 2
name: crash-f
about: >-
  Kill as many nodes as the network tolerates, and start them again. Then kill f other validators, so that
  the first ones must vote again.
network: network.yaml
needs: [spare_stake]
limits: {lose_quorum: true}  # a quorum below one half tolerates the loss of a majority
timeline:
  - {for: 1.5 failovers, kill: {pick: f, by: stake}, name: crash}
  - {for: 1.5 failovers, kill: {of: nodes, but: crash, pick: any f}, only_if: spare_validator, name: crash-others}
