about: Reads, writes and compare-and-sets a few keys of etcd, for 'linearizable'. Reads use etcd's default consistency.
source: https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway
tried: live
ran_against: etcd 3.4.23
send: {http: /v3/kv/put, post: {key: $key_base64, value: $value_base64}, ports: {client: 2379}, ok: header.revision > 0}
register:
  read: {http: /v3/kv/range, post: {key: $key_base64}, ports: {client: 2379}, value: kvs.0.value, coded: base64}
  cas:
    http: /v3/kv/txn
    post:
      compare: [{key: $key_base64, target: VALUE, result: EQUAL, value: $expected_base64}]
      success: [{request_put: {key: $key_base64, value: $value_base64}}]
    ports: {client: 2379}
    ok: succeeded == true
