seatrial: 2
name: kubernetes-clocks
about: Skew a minority's clocks 30 s ahead for 10 s. The other nodes must keep finalizing, and the minority must rejoin once its clocks are restored.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, clock: {pick: f, offset: +30s}, name: ahead}
expect:
  - {after: ahead, within: 15s, hold: 3s, that: clock_error < 100ms}
