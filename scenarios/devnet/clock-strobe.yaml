seatrial: 2
name: clock-strobe
about: One clock jumps back and forth, one drifts and one freezes. No node may crash or finalize a conflicting block.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, clock: {of: n2, strobe: 400ms, every: 200ms}, name: strobe}
  - {at: 3s, for: 8s, clock: {of: n3, drift: +500ppm}, name: drift}
  - {at: 4s, for: 6s, clock: {of: n4, freeze: true}, name: frozen}
expect:
  - {after: faults, within: 12s, hold: 3s, that: clock_error < 100ms}
