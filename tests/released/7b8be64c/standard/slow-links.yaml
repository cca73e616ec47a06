seatrial: 2
name: slow-links
about: Delay and drop packets on every link.
network: network.yaml
timeline:
  - {for: 1.5 failovers, link: {delay: 50ms, loss: 2%}, name: slow}
