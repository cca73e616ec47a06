seatrial: 1
name: gossip
about: Block only the gossip port for 10 s, on any network (--network FILE). Finalization must stall, and the nodes must agree on one chain within 15 s of the heal.
network: local/network.yaml
timeline:
  - {at: 2s, for: 10s, cut: {between: [validators, validators], ports: [p2p]}, name: quiet}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: quiet, within: 4s, that: {stalled: finalized}}
  - {after: quiet, within: 15s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload.
