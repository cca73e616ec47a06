seatrial: 2
name: restart-all
about: Let the chain grow, and restart all nodes gracefully at once.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 1 failover, restart: {of: nodes, signal: term}, name: restart-all}
