seatrial: 1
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
  - {at: end of stop + 12 slots, for: 1 epoch, partition: halves, name: split}
define:
  unslashed: {is: slashed == 0, of: cl}
  heads: [synced, {agree: head}, layers_agree]
  healthy: [up, heads, connected, {progress: height}, unslashed]
  safe: [no_crash, {no_conflict: finalized}, {never_back: finalized}]
expect:
  - {before: faults, within: 8 epochs, that: [healthy, {is: finalized >= 2, of: cl}]}
  - {after: faults, within: 4 epochs, that: heads, name: heads}
  - {after: faults, within: 7 epochs, that: fresh_final, name: finality}
  - {after: faults, within: 7 epochs, that: [healthy, proposed, prefix_intact], name: participation}
  - {always: safe, name: safety}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: unslashed, missing: 10%, name: slashing}
  - {always: [nothing_lost, nothing_twice], name: transactions}
# Intended blind spots: see README.md.
