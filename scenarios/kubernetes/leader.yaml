seatrial: 2
name: kubernetes-leader
about: Isolate an upcoming block proposer for 10 s. The other nodes must keep finalizing, and the isolated node must catch up afterwards.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, isolate: {where: turn <= 4, pick: 1}, name: alone}
expect:
  - {during: alone, within: 3s, that: {isolated: {of: alone, graph: reach}}}
