seatrial: 2
name: etcd-rejoin
about: Isolate a follower. When it returns, it must not force an election.
parameters: {version: 3.4.23, flag: --logger=zap}
network: etcd.yaml
timeline:
  - {at: 1s, for: 6s, isolate: {where: {not: leader}, pick: 1}, name: alone}
expect:
  - {always: {not: {log: became leader at term}}}
