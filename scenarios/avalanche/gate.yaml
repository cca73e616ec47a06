seatrial: 2
gate: avalanche
about: Gate a release of avalanchego. Try a broken one with --param release=unsafe or --param release=memdb.
scenarios:  # run each ten times or more for a real release
  - {file: partition.yaml}
  - {file: blackout.yaml}
pass: {inconclusive: 1}
