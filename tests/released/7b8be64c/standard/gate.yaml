seatrial: 2
gate: standard
about: The faults that every network should survive. Name yours with --network FILE.
scenarios:
  - {file: partition-f.yaml, optional: true}
  - {file: partition-halves.yaml, optional: true}
  - {file: partition-thirds.yaml, optional: true}
  - {file: crash-f.yaml, optional: true}
  - {file: crash-all.yaml, optional: true}
  - {file: pause.yaml, optional: true, name: pause-leader, set: {timeline.0.pause.where: leader}}
  - {file: pause.yaml, optional: true, name: pause-proposer, set: {timeline.0.pause.where: proposes}, instead: true}
  - {file: pause.yaml, optional: true, name: pause-any-node, instead: true}
  - {file: clock-skew.yaml, optional: true}
  - {file: slow-links.yaml, optional: true}
  - {file: rolling-restart.yaml, optional: true}
  - {file: upgrade.yaml, sweep: versions, optional: true}
pass: {inconclusive: 2}
