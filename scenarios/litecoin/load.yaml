seatrial: 2
name: litecoin-load
about: Send transactions during a partition and the crash of a node without a client. Every acknowledged transaction must be in the winning chain.
network: network.yaml
workload:
  send: {use: bitcoind, ports: {rpc: 19443}, login: {file: $data/regtest/.cookie}}
  rate: 8/s
  to: {of: nodes, but: l4}
  find: {behind: 10, within: 90s}
# https://developer.bitcoin.org/devguide/block_chain.html ("Block Height And Forking")
timeline:
  - {at: 5s, for: 10s, partition: halves, name: split}
  - {for: 6s, kill: l4, name: crash}
