seatrial: 2
name: nats-load
about: Publish to a stream while isolating the leader, killing the next leader, then killing all servers. Expect a violation, because the first leader's replica lacks an acknowledged message.
network: network.yaml
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 5s, for: 8s, isolate: {where: leader}, name: alone}
  - {for: 5s, kill: {where: leader}, name: headless}
  - {for: 4s, kill: nodes, name: blackout}
