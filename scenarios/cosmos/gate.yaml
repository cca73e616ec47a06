seatrial: 1
gate: cosmos-upgrade
about: Gate a coordinated upgrade of a Cosmos SDK chain. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
scenarios:
  - {file: upgrade.yaml}
pass: {never: [no_crash, no_conflict, never_back], inconclusive: 1}
