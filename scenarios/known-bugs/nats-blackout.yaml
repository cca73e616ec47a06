seatrial: 2
name: nats-blackout
about: Kill all servers soon after a stream is created. The stream must survive.
parameters: {version: 2.10.22}
network: nats.yaml
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 3s, for: 2s, kill: nodes, name: blackout}
