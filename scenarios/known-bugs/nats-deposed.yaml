seatrial: 1
name: nats-deposed
about: Isolate the stream leader. Afterwards, its replica must have every acknowledged message.
parameters: {version: 2.9.10}
network: nats.yaml
workload:
  send: {program: [python3, ../nats/client.py, $data]}
  find: {program: [python3, ../nats/client.py, $data], value: $number, within: 20s}
  rate: 20/s
timeline:
  - {at: 2s, for: 12s, isolate: {where: leader}, name: alone}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: faults, within: 40s, hold: 1s, that: [{is: leader, share: exactly 1}, {agree: head}, {serves: {latency: 2s, each: true}}]}
  - {always: nothing_lost}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
