seatrial: 2
name: upgrade
about: Upgrade the nodes, each when the network has recovered from the previous one.
network: network.yaml
timeline:
  # The gate replaces 'v2' with the network's last version.
  - {upgrade: {to: v2}, roll: {}, name: upgrade}
