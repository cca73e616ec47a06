seatrial: 2
name: ethereum-transactions
about: Send transactions while an execution client restarts and the participants are partitioned. Each acknowledged transaction must be in the chain exactly once.
network: network.yaml
workload:
  send: {use: evm, key: {file: test.key}}
  find: {behind: 2, at: el, within: 3 epochs}
  to: el
  rate: 1/s
  timeout: 2 epochs
timeline:
  - {at: next epoch + 2s, for: 4 slots, kill: {of: el, pick: 1, signal: term}, name: stop}
  - {for: 1 epoch, partition: halves, name: split}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {after: faults, within: 4 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: faults, within: 7 epochs, that: fresh_final, name: finality}
  - {after: faults, within: 7 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
