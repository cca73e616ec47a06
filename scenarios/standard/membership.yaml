seatrial: 2
name: membership
about: Remove a validator, and add it again.
network: network.yaml
timeline:
  # The gate replaces the stop with the network's operation that removes a validator.
  - {for: 10s, kill: {pick: 1, signal: term}, name: leave}
