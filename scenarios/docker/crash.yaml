seatrial: 2
name: docker-crash
about: Keep one container (network.sh up) down for 6 s despite its restart policy, and skew another's clock. The nodes must reconnect and agree on one chain.
network: network.yaml
timeline:
  - {at: 2s, for: 6s, kill: {pick: 1}, name: crash}
  - {at: 3s, for: 4s, clock: {but: crash, pick: 1, offset: +200ms}, name: skew}
