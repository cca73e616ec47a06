seatrial: 2
name: redis-primary
about: Isolate the primary for 15 s while its local client keeps writing. Expect a violation, because the failover loses the writes that the old primary acknowledged meanwhile.
network: network.yaml
# https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel explains why writes are lost.
timeline:
  - {at: 5s, for: 15s, isolate: {where: role == master}, name: alone}
expect:
  - {before: faults, that: {is: role == master, share: exactly 1}, hold: 5s}
  - {after: alone, within: 20s, that: {is: role == master, share: exactly 1}}
