seatrial: 1
name: crash-loop
about: Kill two nodes repeatedly, each time soon after they start. The other nodes must keep finalizing, and the two must rejoin.
network:
  driver: local
  nodes: {count: 7, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 15s, kill: {pick: f}, flap: {every: 3s, for: 2s}, name: crash_loop}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: crash_loop, that: {progress: finalized}}
  - {after: crash_loop, within: 10s, hold: 3s, that: [connected, {agree: head}, synced, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
