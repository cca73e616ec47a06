seatrial: 1
name: ssh-split
about: Partition three validators on separate hosts for 30 s. Within a minute of the heal, they must agree on one chain and produce blocks again.
network: network.yaml
timeline:
  - {at: 10s, for: 30s, partition: halves, name: split}
expect:
  - {during: split, within: 5s, that: matches_model}
  - {after: faults, within: 60s, hold: 5s, that: [connected, {agree: head}, {progress: height}]}
  - {always: [no_crash, {no_conflict: head}, {never_back: height}]}
# Intended blind spot: a lost write, because there is no workload.
