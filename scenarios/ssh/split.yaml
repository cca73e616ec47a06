seatrial: 2
name: ssh-split
about: Partition three validators on separate hosts for 30 s. Within a minute of the heal, they must agree on one chain and produce blocks again.
network: network.yaml
timeline:
  - {at: 10s, for: 30s, partition: halves, name: split}
expect:
  - {during: split, within: 5s, that: matches_model}
