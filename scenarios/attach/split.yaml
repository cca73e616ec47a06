seatrial: 2
name: attached-split
about: Partition four existing nodes (network.sh up) for 8 s and skew one clock. The nodes must reconnect and agree on one chain.
network:
  driver: attach
  nodes:
    count: 4
    find: {netns: example-$name}
    ports: {p2p: 7000, status: 7001}
    log: /run/seatrial-example/$name.log
  observe: devnet
  units: {layer: 500ms}
timeline:
  - {at: 2s, for: 8s, partition: halves, name: split}
  - {at: 4s, for: 4s, clock: {of: n1, offset: +200ms}, name: skew}
expect:
  - {during: split, within: 2s, that: matches_model}
