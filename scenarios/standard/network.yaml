# The built-in test network. Pass your own with --network.
driver: local
nodes:
  - {group: boot, use: devnet, layer: 500ms, versions: {v2: {}}}
  - {group: miners, names: m, count: 3, use: devnet, layer: 500ms, versions: {v2: {}}}
units: {epoch: 16 layers}
workload:
  send: transactions
  rate: 20/s
  find: {http: /blocks/$height, ports: {status: 7001}, value: $key, within: 10s}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
