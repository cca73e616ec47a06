seatrial: 2
name: ethereum-clock-skew
about: Set the clocks of one participant 8 s ahead for three epochs. The others must keep building blocks, and no validator may be slashed.
network: network.yaml
timeline:
  - {at: next epoch + 2s, for: 3 epochs, clock: {pick: f, offset: +8s}, name: skew}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  # The skewed participant's slots may be missed: a quarter on average, and rarely more than 10 of 16 (63%).
  - {during: skew, that: {missed_slots: {at_most: 63%, over: 2 epochs, but: skew}}, name: blocks}
  - {after: skew, within: 3 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: skew, within: 5 epochs, that: fresh_final, name: finality}
  - {after: skew, within: 5 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
