seatrial: 2
name: restart-isolated
about: >-
  Cut off the leader, or else the validator with the most stake, or else a random node, and crash it. It
  must survive a start without peers, and find them when they return.
network: network.yaml
needs: [peers, local]
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, isolate: {pick: any 1}, role: [leader, heaviest, any], name: alone}
  - {at: alone + 1s, restart: alone, name: restart-alone}
