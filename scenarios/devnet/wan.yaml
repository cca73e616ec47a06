seatrial: 1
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
  - {before: faults, that: [connected, {agree: head}]}
  - {during: split, within: 3s, that: [components == 2, {progress: {fact: finalized, of: split.near}}]}
  - {after: split, within: 15s, hold: 4s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
