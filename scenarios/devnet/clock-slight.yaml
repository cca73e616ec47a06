seatrial: 1
name: clock-slight
about: Skew a minority's clocks 50 ms ahead, within the protocol's tolerance. The network must be unaffected.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 8s, clock: {pick: minority, offset: +50ms}, name: slight}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: slight, within: 2s, that: [connected, {progress: finalized}]}
  - {after: slight, within: 8s, hold: 3s, that: [connected, {agree: head}, clock_error < 40ms, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
