seatrial: 2
name: etcd-linearizable
about: Read, write and compare-and-set three keys while the leader and then two members are cut off. The history must be linearizable.
network: network.yaml
parameters: {serializable: false}    # true: members answer from their local store, which may be stale
workload:
  send: etcd-register
  register:
    read: {http: /v3/kv/range, post: {key: $key_base64, serializable: $serializable}, ports: {client: 2379}, value: kvs.0.value, coded: base64}
  rate: 50/s
  timeout: 2s
# https://etcd.io/docs/v3.6/learning/api_guarantees
timeline:
  - {at: 1s, for: 5s, isolate: {where: leader}, name: deposed}
  - {for: 5s, partition: halves, name: split}
