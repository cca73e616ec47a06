seatrial: 1
gate: ethereum-upgrade
about: Cross the Electra fork after a rolling upgrade.
scenarios:
  - {file: fork.yaml, times: 1}
pass: {never: [no_conflict, never_back, no_crash], inconclusive: 1}
