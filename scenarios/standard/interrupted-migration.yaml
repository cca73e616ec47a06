seatrial: 2
name: interrupted-migration
about: >-
  Upgrade all nodes, and kill one node of each group that the release changes at ever later moments of its
  first start on the previous version's data, until it has completed a start.
network: network.yaml
needs: [versions]
limits: {lose_quorum: true}
timeline:
  - {upgrade: {to: last version}, name: upgrade}
  - {at: upgrade, for: 2 deadlines, interrupt_start: {}, each: changed group, role: first, name: migration}
