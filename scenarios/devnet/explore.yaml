seatrial: 2
about: A network for 'seatrial explore', which searches for fault schedules that violate the standard checks.
network:
  driver: local
  nodes: {count: 7, use: devnet, version: v1, versions: {v2: {}}}
limits: {hit: 100%}  # allow faults on all nodes at once, as in a power failure
recovery: 25s
timeline:
  - {at: 2s, for: 10s, partition: halves}  # only an example: 'explore' generates its own timelines
