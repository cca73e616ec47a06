seatrial: 2
name: slow-links
about: Add 50 ms of latency and 2% of packet loss to every link. The host needs traffic shaping.
network: network.yaml
needs: [peers]
timeline:
  - {for: 1.5 failovers, link: {delay: 50ms, loss: 2%}, name: slow}
