seatrial: 2
gate: standard
about: The life of a node, on the release that you want to launch. Name your network with --network FILE.
candidate: true
scenarios:  # those that refuse most often come first
  - {file: pause.yaml, optional: true, name: pause-leader, adapt: [leader, relay]}
  - {file: pause.yaml, optional: true, name: pause-any-node, adapt: relay, instead: true}
  - {file: relapse.yaml, optional: true, adapt: pace}
  - {file: partition-halves.yaml, optional: true, trial: partitions}
  - {file: partition-thirds.yaml, optional: true, trial: partitions}
  - {file: crash-all.yaml, optional: true, trial: outages}
  - {file: crash-f-plus-one.yaml, optional: true, trial: outages}
  - {file: rolling-restart.yaml, optional: true, trial: restarts}
  - {file: restart-all.yaml, optional: true, trial: restarts}
  - {file: isolate.yaml, optional: true, name: isolate-each-group, adapt: groups, trial: minorities}
  - {file: isolate.yaml, optional: true, name: isolate-leader, adapt: leader, trial: minorities}
  - {file: partition-f.yaml, optional: true, adapt: relay, trial: minorities}
  - {file: clock-skew.yaml, optional: true}
  - {file: crash-f.yaml, optional: true, adapt: relay}
  - {file: restart-all.yaml, optional: true, name: replace-containers, adapt: containers}
  - {file: resync.yaml, optional: true, adapt: [disk, resync]}
  - {file: mixed-crash.yaml, optional: true, adapt: mixed, trial: mixed}
  - {file: mixed-partition.yaml, optional: true, adapt: mixed, trial: mixed}
  - {file: upgrade.yaml, optional: true}
  - {file: power-loss.yaml, optional: true, adapt: disk}
  - {file: disk-stall.yaml, optional: true, adapt: [local, disk, main]}
  - {file: restart-isolated.yaml, optional: true, adapt: [local, main]}
  - {file: membership.yaml, optional: true, adapt: [membership, relay]}
  - {file: epoch.yaml, optional: true, adapt: [epoch, relay]}
  - {file: slow-links.yaml, optional: true}
pass: {inconclusive: 2}
