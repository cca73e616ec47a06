seatrial: 2
name: first
about: >-
  Inject a partition, clock skew and a crash into a network of nine nodes. The standard checks require that the network
  stays safe, and recovers after each fault.
seed: 7
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
timeline:
  - {for: 8s, partition: halves, name: split}
  - {at: split + 2s, for: 5s, clock: {of: split.a, pick: 1, offset: +30s}, name: ahead}
  - {for: 3s, kill: {pick: f}, name: crash}
