seatrial: 2
name: nats-deposed
about: Isolate the stream leader. Afterwards, its replica must have every acknowledged message.
parameters: {version: 2.9.10}
network: nats.yaml
workload:
  send: {program: [python3, ../nats/client.py, $data]}
  find: {program: [python3, ../nats/client.py, $data], value: $number, within: 20s}
  rate: 20/s
timeline:
  - {at: 2s, for: 12s, isolate: {where: leader}, name: alone}
