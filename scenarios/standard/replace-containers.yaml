seatrial: 2
name: replace-containers
about: Let the chain grow, and recreate all containers or pods at once. They keep only their volumes.
network: network.yaml
needs: [containers]
limits: {lose_quorum: true}
timeline:
  - {at: 1 failover, restart: {of: nodes, signal: term, replace: true}, name: restart-all}
