seatrial: 2
name: pods
about: Pods of a cluster, as a run wrote down who was found.
network:
  driver: kubernetes
  context: testnet
  namespace: chain
  agent: {image: tools:1, namespace: seatrial}
  observe: devnet
  nodes:
    - group: validators
      find: {labels: {app: beacon, rev: 1.10}, statefulset: beacon, container: node}
      zone: {label: topology.kubernetes.io/zone}
      stake: {annotation: example.org/stake}
      found:
        - {name: beacon-0, zone: eu, stake: 4, host: a, labels: {app: beacon, price: '$$5'}}
        - {name: beacon-1, zone: us, stake: 2.5, host: b}
        - {name: beacon-2, zone: us, host: b, comes_back: false}
timeline:
  - {at: 5s, for: 10s, kill: {zone: eu}, name: crash}
  - {at: 20s, for: 10s, isolate: beacon-2}
expect:
  - {after: crash, within: 10s, that: up}
