seatrial: 2
name: ethereum-fork
about: Upgrade one participant after another to a release that schedules Electra. The chain must finalize beyond the fork.
# With --param 'upgraded=[1, 2]', half of the participants miss the fork.
parameters: {fork: 11, upgraded: [1, 2, 3, 4]}
network: fork-network.yaml
timeline:
  - {at: 1s, upgrade: {participant: $upgraded, to: electra}, roll: {next: synced, within: 3 epochs}, name: release}
expect:
  - {before: faults, within: 8 epochs, that: {is: finalized >= 2, of: cl}}
  - {after: release, within: 8 epochs, that: {is: fork_epoch == $fork, of: cl}, name: forked}
  - {after: release, within: 10 epochs, that: [{is: finalized > $fork, of: cl}, {agree: head}, layers_agree, prefix_intact], name: finality}
  # A starting beacon node may fail this query. A slashing lasts, so a gap does not hide it.
  - {always: {is: slashed == 0, of: cl}, missing: 10%, name: slashing}
