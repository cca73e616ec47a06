seatrial: 1
gate: etcd-upgrade
about: Gate a rolling upgrade of etcd. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
scenarios:
  - {file: upgrade.yaml}
pass: {never: [no_crash, nothing_lost, no_conflict], inconclusive: 1}
