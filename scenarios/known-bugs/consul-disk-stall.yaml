seatrial: 2
name: consul-disk-stall
about: Stall the leader's disk. The two healthy servers must elect another leader.
parameters: {version: 1.7.3}
network: consul.yaml
workload:
  send: {http: /v1/kv/$key, method: PUT, body: $word, ports: {api: 8500}}
  rate: 10/s
timeline:
  - {at: 2s, for: 30s, fsync: {where: leader, stall: true}, name: stall}
