seatrial: 2
network: {driver: local, nodes: {count: 5, use: devnet}}
parameters: {speed: 50/s}
workload:
  - {send: transactions, rate: $speed}
  - name: writes
    send: {http: /kv/$key, post: {value: $key_base64, from: $name}, ports: {status: 7001}, ok: header.revision > 0}
    find: {http: /kv/$key, ports: {status: 7001}, at: [n1, n2], within: 10s}
    to: {of: nodes, but: n1}
    timeout: 2s
timeline:
  - {at: 10s, for: 10s, partition: halves, name: split}
expect:
  - {after: split, within: 15s, that: connected}
