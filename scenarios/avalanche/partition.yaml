seatrial: 2
name: avalanche-partition
about: Split five validators into two and three for 20 s. Neither side may accept a block.
parameters: {keys: keys, release: good}
network: network.yaml
timeline:
  - {at: 5s, for: 20s, partition: halves, name: split}
expect:
  - {before: faults, within: 120s, that: synced}
  - {during: split, within: 5s, that: {stalled: height}}
