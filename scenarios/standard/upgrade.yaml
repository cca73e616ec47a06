seatrial: 2
name: upgrade
about: >-
  Upgrade the nodes, each when the network has recovered from the previous one. With a planned halt,
  upgrade each node when it halts.
network: network.yaml
needs: [versions]
timeline:
  - {upgrade: {to: last version}, roll: {}, name: upgrade}
