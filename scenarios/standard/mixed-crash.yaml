seatrial: 2
name: mixed-crash
about: Upgrade half of the nodes. Crash a new node and then an old one, so that each catches up from the other version.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {upgrade: {pick: any 50%, to: v2}, name: upgrade}
  - {for: 1.5 failovers, kill: {of: upgrade, pick: any 1}, name: crash-new}
  - {for: 1.5 failovers, kill: {but: upgrade, pick: any 1}, name: crash-old}
