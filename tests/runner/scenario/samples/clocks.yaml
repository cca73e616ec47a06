seatrial: 2
about: Every way in which a clock can be wrong.
network: {driver: local, nodes: {count: 6, use: devnet}}
timeline:
  - {at: 5s, for: 8s, clock: {pick: minority, offset: +200ms}, name: slight}
  - {at: 30s, for: 8s, clock: {of: n1, drift: -500ppm..+500ppm}, name: drifting}
  - {at: 60s, for: 8s, clock: {of: "n*", but: slight, strobe: 200ms, every: 100ms}, name: strobe}
  - {at: 90s, for: 8s, clock: {of: [n1, drifting], freeze: true}, name: frozen}
expect:
  - {after: faults, within: 10s, that: [clock_error < 50ms, {not: {log: refused}}]}
