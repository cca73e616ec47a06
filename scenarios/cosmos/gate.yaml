seatrial: 2
gate: cosmos-upgrade
about: Gate a coordinated upgrade of a Cosmos SDK chain. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
scenarios:
  - {file: upgrade.yaml}
pass: {inconclusive: 1}
