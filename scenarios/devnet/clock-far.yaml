seatrial: 1
name: clock-far
about: Skew two nodes' clocks 30 s ahead. The other nodes must keep finalizing, and the two must rejoin once their clocks are restored.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, clock: {pick: 2, offset: +30s}, name: ahead}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: ahead, within: 4s, that: {progress: {fact: finalized, but: ahead}}}
  - {after: ahead, within: 12s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}, clock_error < 100ms]}
  - {always: [no_crash, {no_conflict: finalized}, {not: {log: accepted block from the future}}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
