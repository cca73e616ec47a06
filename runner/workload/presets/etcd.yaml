about: Writes a unique key to etcd with each request, and reads it back from every member's local store.
source: https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway
tried: live
ran_against: etcd 3.4.23, 3.5.4 and 3.5.16
send: {http: /v3/kv/put, post: {key: $key_base64, value: $key_base64}, ports: {client: 2379}, ok: header.revision > 0}
find: {http: /v3/kv/range, post: {key: $key_base64, serializable: true}, ports: {client: 2379}, ok: count == 1, value: kvs.0.value == $key_base64}
read: {http: /v3/kv/range, post: {key: $key_base64}, ports: {client: 2379}, ok: count == 1, value: kvs.0.value == $key_base64}
