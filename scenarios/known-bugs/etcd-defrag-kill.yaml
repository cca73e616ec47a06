seatrial: 2
name: etcd-defrag-kill
about: Kill a member while it defragments. It must not apply a write twice.
parameters: {version: 3.5.4, flag: --backend-batch-interval=1m}  # keeps the first write pending until the defragmentation
network: etcd.yaml
timeline:
  - {at: 1s, request: {of: n3, http: /v3/kv/put, post: {key: YQ==, value: YQ==}, ports: {client: 2379}}, name: first}
  - {at: 2s, for: 5s, crash_point: {of: n3, call: rename, files: db}, name: crash}
  - {at: 3s, request: {of: n3, http: /v3/maintenance/defragment, post: {}, ports: {client: 2379}, may_fail: true}, name: defragment}
