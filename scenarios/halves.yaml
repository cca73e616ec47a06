seatrial: 2
name: halves
about: Partition any network (--network FILE) into halves for 10 s. Neither side may finalize; the nodes must reconnect and agree on one chain after the heal.
network: local/network.yaml
timeline:
  - {at: 2s, for: 10s, partition: halves, name: split}
expect:
  - {during: split, within: 2s, that: [components == 2, matches_model]}
  - {during: split, within: 4s, that: {stalled: finalized}}
