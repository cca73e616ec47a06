seatrial: 1
name: etcd-no-fsync
about: Cut the power of all members of a cluster that runs without fsync. Requires root.
parameters: {version: 3.5.16, flag: --unsafe-no-fsync=true}
network: etcd.yaml
limits: {lose_quorum: true}
workload: {send: etcd, find: {within: 5s}, rate: 20/s}
timeline:
  - {at: 2s, for: 2s, power_loss: nodes, name: outage}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: outage, within: 20s, hold: 1s, that: {agree: leader_id}}
  - {always: [nothing_lost, no_crash]}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
