seatrial: 1
name: etcd-power-loss
about: Cut the power of all members while clients write unique keys. Every acknowledged write must survive. Requires root.
network: network.yaml
limits: {lose_quorum: true}
workload: {send: etcd, rate: 10/s}
timeline:
  - {at: 3s, for: 2s, power_loss: nodes, name: outage}
expect:
  - {after: outage, within: 12s, hold: 1s, that: [connected, {agree: leader_id}, {progress: height}]}
  # https://etcd.io/docs/v3.6/learning/api_guarantees
  - {always: [nothing_lost, no_crash, {no_conflict: head}]}
# Intended blind spot: a rollback, because a member may report an older revision until it has replayed its log.
