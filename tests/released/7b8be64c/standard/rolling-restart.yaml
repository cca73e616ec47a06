seatrial: 2
name: rolling-restart
about: Restart the nodes gracefully, each when the network has recovered from the previous one.
network: network.yaml
timeline:
  - {restart: {of: nodes, signal: term}, roll: {}, name: restart}
