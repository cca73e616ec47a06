seatrial: 2
gate: standard
about: The life of a node, on the release that you want to launch. Name your network with --network FILE.
candidate: true
scenarios:  # those that refuse most often come first
  - {file: compare-periods.yaml, optional: true}
  - {file: compare-halves.yaml, optional: true}
  - {file: compare-swapped.yaml, optional: true, times: 0}  # only confirms a difference
  - {file: rollback.yaml, optional: true}
  - {file: pause-leader.yaml, optional: true}
  - {file: pause-any-node.yaml, optional: true, instead: true}
  - {file: long.yaml, optional: true, formerly: relapse}
  - {file: partition-halves.yaml, optional: true, trial: partitions}
  - {file: partition-thirds.yaml, optional: true, trial: partitions}
  - {file: crash-all.yaml, optional: true, trial: outages}
  - {file: crash-f-plus-one.yaml, optional: true, trial: outages}
  - {file: rolling-restart.yaml, optional: true, trial: restarts}
  - {file: restart-all.yaml, optional: true, trial: restarts}
  - {file: isolate-each-group.yaml, optional: true, trial: minorities}
  - {file: isolate-leader.yaml, optional: true, trial: minorities}
  - {file: partition-f.yaml, optional: true, trial: minorities}
  - {file: clock-skew.yaml, optional: true}
  - {file: interrupted-migration.yaml, optional: true, trial: crashes}
  - {file: crash-f.yaml, optional: true, trial: crashes}
  - {file: replace-containers.yaml, optional: true}
  - {file: resync.yaml, optional: true}
  - {file: mixed-crash.yaml, optional: true, trial: mixed}
  - {file: mixed-partition.yaml, optional: true, trial: mixed}
  - {file: upgrade.yaml, optional: true}
  - {file: power-loss.yaml, optional: true}
  - {file: disk-stall.yaml, optional: true}
  - {file: restart-isolated.yaml, optional: true}
  - {file: membership.yaml, optional: true}
  - {file: epoch.yaml, optional: true}
  - {file: large-values.yaml, optional: true}
  - {file: slow-links.yaml, optional: true}
  - {file: overload.yaml, optional: true}
pass: {inconclusive: 2}
