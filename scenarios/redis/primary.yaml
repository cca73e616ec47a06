seatrial: 1
name: redis-primary
about: Isolate the primary for 15 s while its local client keeps writing. Expect a violation, because the failover loses the writes that the old primary acknowledged meanwhile.
network: network.yaml
workload:
  send: {program: [python3, ./client.py]}
  find: {program: [python3, ./client.py], value: $number, within: 10s}
  rate: 30/s
timeline:
  - {at: 5s, for: 15s, isolate: {where: role == master}, name: alone}
expect:
  - {before: faults, that: {is: role == master, share: exactly 1}, hold: 5s}
  - {after: alone, within: 20s, that: {is: role == master, share: exactly 1}}
  # https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel explains why this is violated.
  - {always: nothing_lost}
# Blind spots are intended: the expectations check only the loss of writes that this scenario demonstrates.
