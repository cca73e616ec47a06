seatrial: 1
about: >-
  Expectations for any fault schedule: all nodes recover, agree on the chain and state, and keep their finalized blocks.
  'seatrial explore' searches for schedules that violate them.
network:
  driver: local
  nodes: {count: 7, use: devnet, version: v1, versions: {v2: {}}}
limits: {hit: 100%}  # allow faults on all nodes at once, as in a power failure
timeline:
  - {at: 2s, for: 10s, partition: halves}  # only an example: 'explore' generates its own timelines
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: faults, within: 25s, hold: 3s, that: [connected, up, {agree: head}, {agree: state}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
