seatrial: 2
name: ethereum-full-restart
about: Stop every client for two slots. The chain must continue from its finalized blocks, and finalize again.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: next epoch + 3 slots, for: 2 slots, kill: {of: nodes, signal: term}, name: stop}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {after: stop, within: 3 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: stop, within: 5 epochs, that: fresh_final, name: finality}
  - {after: stop, within: 5 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
