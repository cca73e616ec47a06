seatrial: 2
name: join-in-partition
about: Two new nodes join the minority side of a partition. They must sync after the heal.
network:
  driver: local
  nodes:
    - {group: miners, names: m, count: 8, use: devnet, layer: 500ms}
    - {group: joiners, names: j, count: 2, use: devnet, layer: 500ms, waits: true}
timeline:
  - {at: 2s, for: 10s, partition: {sides: {small: [m1, j1, j2], big: rest}}, name: split}
  - {at: split + 2s, start: joiners, name: join}
