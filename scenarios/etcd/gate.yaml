seatrial: 2
gate: etcd-upgrade
about: Gate a rolling upgrade of etcd. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
scenarios:
  - {file: upgrade.yaml}
pass: {inconclusive: 1}
