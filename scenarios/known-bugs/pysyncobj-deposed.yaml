seatrial: 2
name: pysyncobj-deposed
about: Isolate the leader while clients keep writing to it. Afterwards, it must apply new entries again.
parameters: {version: 0.3.17}
network: pysyncobj.yaml
workload: {send: {http: /put/$key/$word, ports: {api: 8080}}, rate: 18/s}
timeline:
  - {at: 1s, for: 40s, isolate: {where: leader}, name: alone}
