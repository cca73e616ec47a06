seatrial: 1
name: redis-power-loss
about: Cut the power of all servers, which by default sync their append-only file once a second. Requires root.
network: ../redis/network.yaml
limits: {lose_quorum: true}
workload:
  send: {program: [python3, ../redis/client.py]}
  find: {program: [python3, ../redis/client.py], value: $number, within: 5s}
  rate: 30/s
timeline:
  - {at: 3s, for: 2s, power_loss: nodes, name: outage}
expect:
  - {before: faults, that: {is: role == master, share: exactly 1}, hold: 5s}
  - {after: faults, within: 30s, hold: 1s, that: {is: role == master, share: exactly 1}}
  - {always: nothing_lost}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
