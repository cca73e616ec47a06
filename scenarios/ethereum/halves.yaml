seatrial: 2
name: ethereum-halves
about: Partition the participants 50/50 for three epochs. Both sides must build blocks without finalizing, then converge and finalize.
network: network.yaml
timeline:
  - {at: next epoch + 2s, for: 3 epochs, partition: halves, name: split}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {during: split, within: 1 epoch, that: {stalled: {fact: finalized, of: cl, interval: 1 epoch}}, name: no-finality}
  # Each side misses half of the slots on average, and rarely more than 14 of 16 (88%).
  - {during: split, that: {missed_slots: {at_most: 88%, over: 2 epochs}}, name: blocks}
  - {after: split, within: 4 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: split, within: 7 epochs, that: fresh_final, name: finality}
  - {after: split, within: 7 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
