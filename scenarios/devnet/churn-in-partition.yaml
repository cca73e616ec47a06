seatrial: 2
name: churn-in-partition
about: During a partition, some nodes leave permanently and new nodes join on both sides. The network must converge after the heal.
network:
  driver: local
  nodes:
    - {group: miners, names: m, count: 10, use: devnet, layer: 500ms}
    - {group: joiners, names: j, count: 2, use: devnet, layer: 500ms, waits: true}
timeline:
  - {at: 2s, for: 16s, partition: {sides: {small: [m1, m2, m3, j1], big: rest}}, name: split}
  - {at: split + 1s, for: 2s, churn: {of: miners, leave: 2}, name: leave}
  - {at: split + 5s, for: 1s, churn: {of: joiners, join: 2}, name: join}
  - {at: split + 8s, for: 1s, churn: {of: miners, join: 2}, name: replace}
expect:
  - {during: split, within: 3s, that: components == 2}
