seatrial: 2
name: ethereum-third-offline
about: Kill more than a third of the stake for three epochs. Finality must stall while blocks continue, and resume afterwards.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: next epoch + 2 slots, for: 3 epochs, kill: {pick: f+1}, name: crash}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {during: crash, within: 1 epoch, that: {stalled: {fact: finalized, of: cl, interval: 1 epoch}}, name: no-finality}
  # Half of the slots are missed on average, and rarely more than 14 of 16 (88%).
  - {during: crash, that: {missed_slots: {at_most: 88%, over: 2 epochs}}, name: blocks}
  - {after: crash, within: 4 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: crash, within: 7 epochs, that: fresh_final, name: finality}
  - {after: crash, within: 7 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
