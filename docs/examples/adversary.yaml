seatrial: 2
about: Cut off each new leader of etcd, as soon as it is elected.
network: ../../scenarios/etcd/network.yaml
timeline:
  - name: hunt
    isolate: {where: leader, but: hunt}
    for: 15s
    until: [{is: leader, but: hunt, share: any}, {agree: {fact: leader_id, but: hunt}}]
    repeat: {times: 15}
