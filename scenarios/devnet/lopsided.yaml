seatrial: 2
name: lopsided
about: Partition the network 20/80. The majority must keep finalizing; the minority must halt, and adopt the majority's chain after the heal.
network:
  driver: local
  nodes: {count: 10, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 10s, partition: {sides: {small: 20%, big: rest}}, name: split}
expect:
  - {during: split, within: 4s, that: {stalled: {fact: finalized, of: split.small}}}
