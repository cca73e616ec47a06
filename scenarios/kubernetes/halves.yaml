seatrial: 2
name: kubernetes-halves
about: Partition two zones from each other for 10 s. Neither zone may finalize; the pods must reconnect and agree on one chain after the heal.
network: network.yaml
timeline:
  - {at: 2s, for: 10s, partition: zones, name: split}
expect:
  - {during: split, within: 2s, that: [components == 2, matches_model]}
  - {during: split, within: 4s, that: {stalled: finalized}}
