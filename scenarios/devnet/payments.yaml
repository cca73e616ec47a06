seatrial: 1
name: payments
about: Send transactions during node crashes and a partition. Every acknowledged transaction must be in the chain exactly once.
network:
  driver: local
  nodes: {count: 9, use: devnet, layer: 500ms}
workload:
  - name: payments
    send: transactions
    rate: 90/s
    find: {http: /blocks/$height, ports: {status: 7001}, value: $key, within: 10s}
timeline:
  - {at: 7s, for: 3s, kill: {pick: 2}, name: killed}
  - {at: end of killed + 4s, for: 6s, partition: halves, name: split}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: faults, within: 10s, that: [connected, {agree: head}, {agree: state}, {serves: {latency: 1s, each: true}}, {progress: finalized}]}
  - {always: [no_crash, nothing_lost, nothing_twice, {no_conflict: finalized}, {never_back: finalized}]}
