seatrial: 2
name: mixed-crash
about: >-
  Upgrade every other node. Crash a new node and then an old one, so that each catches up from the other
  version.
network: network.yaml
needs: [mixed_versions, peers]
limits: {lose_quorum: true}
timeline:
  - {upgrade: {to: last version}, role: alternate, name: upgrade}
  - {for: 1.5 failovers, kill: {of: upgrade, pick: any 1}, name: crash-new}
  - {for: 1.5 failovers, kill: {but: upgrade, pick: any 1}, name: crash-old}
