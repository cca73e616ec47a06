seatrial: 2
name: ethereum-mixed
about: Partition a network of Prysm and Lodestar, and then restart Lodestar's beacon node. Both clients must converge and finalize.
network: mixed-network.yaml
timeline:
  - {at: next epoch + 2s, for: 1 epoch, partition: halves, name: split}
  - {for: 2 slots, kill: {of: cl4, signal: term}, name: stop}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {after: split, within: 4 epochs, that: {agree: {fact: head, of: cl}}, name: heads-after-split}
  - {after: split, within: 7 epochs, that: {fresh_final: {of: cl}}, name: finality-after-split}
  - {after: stop, within: 4 epochs, that: {agree: {fact: head, of: cl}}, name: heads-after-stop}
  - {after: stop, within: 7 epochs, that: {fresh_final: {of: cl}}, name: finality-after-stop}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
