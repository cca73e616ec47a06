seatrial: 2
name: ethereum-minority-offline
about: Kill one of four participants for four epochs. The others must keep finalizing, and the participant must catch up.
network: network.yaml
timeline:
  - {at: next epoch + 2 slots, for: 4 epochs, kill: {pick: f}, name: crash}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {during: crash, that: {is: finality_age < 3 epochs, of: cl}, name: still-final}
  # A quarter of the slots is missed on average, and rarely more than 10 of 16 (63%).
  - {during: crash, that: {missed_slots: {at_most: 63%, over: 2 epochs}}, name: blocks}
  - {after: crash, within: 4 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: crash, within: 7 epochs, that: fresh_final, name: finality}
  - {after: crash, within: 7 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
