seatrial: 2
name: relapse
about: >-
  Crash a node and split the network. Then keep watching for a whole deadline. The chain must return to 45%
  of the pace that it had before the first step, or to 20% if its blocks are declared random.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 3s, kill: {pick: any 1}, name: crash}
  - {for: 1 failover, partition: {shape: halves, by: stake}, only_if: peers, name: split}
pace: {rate: 45%, random: 20%}
expect:
  # The standard checks apply for as long as this keeps the trial running.
  - {after: faults, within: 1 deadline, hold: 8s, that: up, name: watch}
