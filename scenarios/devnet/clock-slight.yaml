seatrial: 2
name: clock-slight
about: Skew a minority's clocks 50 ms ahead, within the protocol's tolerance. The network must be unaffected.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, clock: {pick: minority, offset: +50ms}, name: slight}
expect:
  - {during: slight, within: 2s, that: [connected, {progress: finalized}]}
  - {after: slight, within: 8s, hold: 3s, that: clock_error < 40ms}
