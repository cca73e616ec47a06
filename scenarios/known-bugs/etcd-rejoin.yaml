seatrial: 1
name: etcd-rejoin
about: Isolate a follower. When it returns, it must not force an election.
parameters: {version: 3.4.23, flag: --logger=zap}
network: etcd.yaml
timeline:
  - {at: 1s, for: 6s, isolate: {where: {not: leader}, pick: 1}, name: alone}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: alone, within: 15s, hold: 3s, that: {agree: leader_id}}
  - {always: {not: {log: became leader at term}}}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
