seatrial: 1
name: kubernetes-halves
about: Partition two zones from each other for 10 s. Neither zone may finalize; the pods must reconnect and agree on one chain within 15 s of the heal.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, partition: zones, name: split}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: split, within: 2s, that: [components == 2, matches_model]}
  - {during: split, within: 4s, that: {stalled: finalized}}
  - {after: split, within: 15s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload.
