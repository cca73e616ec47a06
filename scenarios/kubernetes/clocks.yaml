seatrial: 1
name: kubernetes-clocks
about: Skew a minority's clocks 30 s ahead for 10 s. The other nodes must keep finalizing, and the minority must rejoin once its clocks are restored.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, clock: {pick: f, offset: +30s}, name: ahead}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: ahead, within: 4s, that: {progress: {fact: finalized, but: ahead}}}
  - {after: ahead, within: 15s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}, clock_error < 100ms]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload.
