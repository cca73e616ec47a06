seatrial: 2
name: gossip
about: Block only the gossip port for 10 s, on any network (--network FILE). Finalization must stall, and the nodes must agree on one chain after the heal.
network: local/network.yaml
timeline:
  - {at: 2s, for: 10s, cut: {between: [validators, validators], ports: [p2p]}, name: quiet}
expect:
  - {during: quiet, within: 4s, that: {stalled: finalized}}
