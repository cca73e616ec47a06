seatrial: 2
name: nats-catchup
about: Isolate the stream leader. Afterwards, its replica must catch up while clients keep publishing.
parameters: {version: 2.15.1}
network: nats.yaml
workload: {send: {program: [python3, ../nats/client.py, $data]}, rate: 90/s}
timeline:
  - {at: 2s, for: 15s, isolate: {where: leader}, name: alone}
