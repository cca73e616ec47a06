seatrial: 1
name: nats-blackout
about: Kill all servers soon after a stream is created. The stream must survive.
parameters: {version: 2.10.22}
network: nats.yaml
limits: {lose_quorum: true, hit: 100%}
workload:
  send: {program: [python3, ../nats/client.py, $data]}
  find: {program: [python3, ../nats/client.py, $data], value: $number, within: 5s}
  rate: 20/s
timeline:
  - {at: 3s, for: 2s, kill: nodes, name: blackout}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: faults, within: 40s, hold: 1s, that: [{is: leader, share: exactly 1}, {serves: {latency: 2s, each: true}}]}
  - {always: nothing_lost}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
