seatrial: 1
name: litecoin-load
about: Send transactions during a partition and the crash of a node without a client. Every acknowledged transaction must be in the winning chain.
network: network.yaml
workload:
  send: {use: bitcoind, ports: {rpc: 19443}, login: {file: $data/regtest/.cookie}}
  rate: 8/s
  to: {of: nodes, but: l4}
  find: {behind: 10, within: 90s}
timeline:
  - {at: 5s, for: 10s, partition: halves, name: split}
  - {at: end of split + 15s, for: 6s, kill: l4, name: crash}
expect:
  - {before: faults, that: [connected, synced, {agree: head}]}
  - {after: faults, within: 30s, hold: 5s, that: [connected, {agree: head}]}
  # https://developer.bitcoin.org/devguide/block_chain.html ("Block Height And Forking")
  - {always: [no_crash, nothing_lost]}
# Intended blind spot: a rollback, because a killed node restarts from the last state that it flushed.
