seatrial: 2
gate: standard
about: The life of a node, on the release that you want to launch. Name your network with --network FILE.
candidate: true
# The comparisons come first, and then the longest trials, so that the last ones end together.
# In a shared trial, the restarts precede the other faults, whose damage a restart could cure.
scenarios:
  - {file: compare-periods.yaml, optional: true}
  - {file: compare-halves.yaml, optional: true}
  - {file: compare-swapped.yaml, optional: true, times: 0}  # only confirms a difference
  - {file: long.yaml, optional: true, formerly: relapse}
  - {file: isolate-each-group.yaml, optional: true, trial: minorities}
  - {file: isolate-leader.yaml, optional: true, trial: minorities}
  - {file: partition-f.yaml, optional: true, trial: minorities}
  - {file: pause-leader.yaml, optional: true, trial: delays}
  - {file: pause-any-node.yaml, optional: true, instead: true, trial: delays}
  - {file: clock-skew.yaml, optional: true, trial: delays}
  - {file: mixed-crash.yaml, optional: true, trial: mixed}
  - {file: mixed-partition.yaml, optional: true, trial: mixed}
  - {file: crash-all.yaml, optional: true, trial: outages}
  - {file: crash-f-plus-one.yaml, optional: true, trial: outages}
  - {file: restart-isolated.yaml, optional: true, trial: outages}
  - {file: partition-halves.yaml, optional: true, trial: partitions}
  - {file: partition-thirds.yaml, optional: true, trial: partitions}
  - {file: resync.yaml, optional: true}
  - {file: interrupted-migration.yaml, optional: true, trial: crashes}
  - {file: crash-f.yaml, optional: true, trial: crashes}
  - {file: epoch.yaml, optional: true}
  - {file: membership.yaml, optional: true}
  - {file: upgrade.yaml, optional: true, trial: rolling}
  - {file: slow-links.yaml, optional: true, trial: rolling}
  - {file: rolling-restart.yaml, optional: true, trial: restarts}
  - {file: restart-all.yaml, optional: true, trial: restarts}
  - {file: rollback.yaml, optional: true}
  - {file: disk-stall.yaml, optional: true}
  - {file: power-loss.yaml, optional: true}
  - {file: replace-containers.yaml, optional: true}
  - {file: large-values.yaml, optional: true}
  - {file: overload.yaml, optional: true}
pass: {inconclusive: 2}
