seatrial: 2
name: wan
about: Emulate the latencies between three continents, and partition the smallest region for 8 s. The other regions must keep finalizing, and the smallest must rejoin.
network:
  driver: local
  nodes: {count: 9, use: devnet, zones: {eu-west-1: 4, us-east-1: 3, ap-northeast-1: 2}}
  links:
    - {use: world}
timeline:
  - {at: 3s, for: 8s, partition: {sides: {far: {zone: ap-northeast-1}, near: rest}}, name: split}
expect:
  - {during: split, within: 3s, that: components == 2}
