seatrial: 2
name: etcd-no-fsync
about: Cut the power of all members of a cluster that runs without fsync. Requires root.
parameters: {version: 3.5.16, flag: --unsafe-no-fsync=true}
network: etcd.yaml
limits: {lose_quorum: true}
workload: {send: etcd, find: {within: 5s}, rate: 20/s}
timeline:
  - {at: 2s, for: 2s, power_loss: nodes, name: outage}
