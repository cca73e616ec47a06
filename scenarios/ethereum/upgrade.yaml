seatrial: 2
gate: ethereum-upgrade
about: Cross the Electra fork after a rolling upgrade.
scenarios:
  - {file: fork.yaml, times: 1}
pass: {inconclusive: 1}
