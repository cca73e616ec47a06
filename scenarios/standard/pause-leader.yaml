seatrial: 2
name: pause-leader
about: >-
  Freeze the leader or proposer. Then freeze f other validators. With equal stakes the quorum now needs the
  first node, which exposes a node that follows the chain but no longer votes.
network: network.yaml
needs: [leader]
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, pause: {pick: any 1}, role: [leader, proposer], name: pause}
  - {for: 1.5 failovers, pause: {of: nodes, but: pause, pick: any f}, only_if: spare_validator, name: pause-others}
