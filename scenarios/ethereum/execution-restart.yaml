seatrial: 2
name: ethereum-execution-restart
about: Stop only the execution client of one participant for an epoch. The others must keep building blocks, and the participant must catch up.
network: network.yaml
timeline:
  - {at: next epoch + 2s, for: 1 epoch, kill: {of: el, pick: 1, signal: term}, name: stop}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {during: stop, that: {progress: {fact: height, of: el, but: stop, gain: 2}}, name: blocks}
  - {after: stop, within: 3 epochs, that: [synced, {agree: head}, layers_agree], name: heads}
  - {after: stop, within: 5 epochs, that: fresh_final, name: finality}
  - {after: stop, within: 5 epochs, that: [proposed, prefix_intact], name: participation}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
