seatrial: 2
gate: spacemesh
about: Clock skew, partitions and crashes, twice each, on four smeshers. The deadlines were measured at that size.
scenarios:
  - {file: time-skew.yaml, times: 2}
  - {file: partition-30-70.yaml, times: 2}
  - {file: partition-50-50.yaml, times: 2}
  - {file: failed-nodes.yaml, times: 2}
pass: {held: 2 of 2}
# One trial at a time: on a busy host, the smeshers miss their first PoET round.
limits: {time: 3h, parallel: 1}
