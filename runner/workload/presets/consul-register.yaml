about: >-
  Reads, writes and compare-and-sets a few keys of Consul's key-value store, for 'linearizable'. Reads use the mode
  'consistent', because the default mode may return stale values.
source: https://developer.hashicorp.com/consul/api-docs/kv
tried: live
ran_against: Consul 1.7.3
send: {http: /v1/kv/$key, method: PUT, body: $value, ports: {api: 8500}, ok: . == true}
register:
  read: {http: '/v1/kv/$key?consistent', ports: {api: 8500}, value: 0.Value, coded: base64, revision: 0.ModifyIndex}
  cas: {http: '/v1/kv/$key?cas=$revision', method: PUT, body: $value, ports: {api: 8500}, ok: . == true}
