seatrial: 2
name: pause
about: Freeze one node. The gate narrows the choice to the leader, if a fact names it.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, pause: {pick: 1}, name: pause}
