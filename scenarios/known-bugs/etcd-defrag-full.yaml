seatrial: 2
name: etcd-defrag-full
about: Defragment a member whose disk is full. The request may fail, but the member must not crash.
parameters: {version: 3.5.16, flag: --logger=zap}
network: etcd.yaml
timeline:
  - {at: 1s, for: 6s, starve: {of: n3, disk: full}, name: full}
  - {at: 4s, request: {of: n3, http: /v3/maintenance/defragment, post: {}, ports: {client: 2379}, may_fail: true}, name: defragment}
  # The failed defragmentation leaves the backend without a transaction, which the next write needs.
  - {at: end of full + 1s, request: {of: n1, http: /v3/kv/put, post: {key: YQ==, value: YQ==}, ports: {client: 2379}}, name: write}
