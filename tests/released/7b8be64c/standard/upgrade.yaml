seatrial: 2
name: upgrade
about: Upgrade the nodes, each when the network has recovered from the previous one.
network: network.yaml
timeline:
  # The gate replaces 'v2' with each version that the network declares.
  - {upgrade: {to: v2}, roll: {}, name: upgrade}
