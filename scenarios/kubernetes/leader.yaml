seatrial: 1
name: kubernetes-leader
about: Isolate an upcoming block proposer for 10 s. The other nodes must keep finalizing, and the isolated node must catch up afterwards.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, isolate: {where: turn <= 4, pick: 1}, name: alone}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: alone, within: 3s, that: [{isolated: {of: alone, graph: reach}}, {progress: {fact: finalized, of: alone.rest}}]}
  - {after: alone, within: 15s, hold: 3s, that: [connected, {agree: head}, lag <= 1, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload.
