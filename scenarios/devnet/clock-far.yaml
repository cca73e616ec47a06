seatrial: 2
name: clock-far
about: Skew two nodes' clocks 30 s ahead. The other nodes must keep finalizing, and the two must rejoin once their clocks are restored.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, clock: {pick: 2, offset: +30s}, name: ahead}
expect:
  - {after: ahead, within: 12s, hold: 3s, that: clock_error < 100ms}
  - {always: {not: {log: accepted block from the future}}}
