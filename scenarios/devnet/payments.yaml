seatrial: 2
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
  - {for: 6s, partition: halves, name: split}
