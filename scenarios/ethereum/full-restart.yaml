seatrial: 1
name: ethereum-full-restart
about: Stop every client for two slots. The chain must continue from its finalized blocks, and finalize again.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: next epoch + 3 slots, for: 2 slots, kill: {of: nodes, signal: term}, name: stop}
define:
  unslashed: {is: slashed == 0, of: cl}
  heads: [synced, {agree: head}, layers_agree]
  healthy: [up, heads, connected, {progress: height}, unslashed]
  safe: [no_crash, {no_conflict: finalized}, {never_back: finalized}]
expect:
  - {before: faults, within: 8 epochs, that: [healthy, {is: finalized >= 2, of: cl}]}
  - {after: stop, within: 3 epochs, that: heads, name: heads}
  - {after: stop, within: 5 epochs, that: fresh_final, name: finality}
  - {after: stop, within: 5 epochs, that: [healthy, proposed, prefix_intact], name: participation}
  - {always: safe, name: safety}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: unslashed, missing: 10%, name: slashing}
# Intended blind spots: see README.md.
