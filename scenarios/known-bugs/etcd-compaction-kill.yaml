seatrial: 2
name: etcd-compaction-kill
about: Kill a member while it compacts a deleted key. Its revision must not decrease.
parameters: {version: 3.4.23, flag: --experimental-compaction-batch-limit=1}  # the default would need 1000 revisions
network: etcd.yaml
timeline:
  - {at: 1s, request: {of: n3, http: /v3/kv/put, post: {key: YQ==, value: YQ==}, ports: {client: 2379}}, name: write}
  - {at: 2s, request: {of: n3, http: /v3/kv/deleterange, post: {key: YQ==}, ports: {client: 2379}}, name: delete}
  # Each commit syncs twice. The third commit removes the tombstone, and the fourth would record the finished compaction.
  - {at: 4s, for: 5s, crash_point: {of: n3, files: db, nth: 6}, name: crash}
  - {at: 5s, request: {of: n1, http: /v3/kv/compaction, post: {revision: 3}, ports: {client: 2379}, may_fail: true}, name: compact}
