seatrial: 2
name: pysyncobj-snapshot
about: Isolate the leader while the logs are compacted. It must not acknowledge writes that it never replicated.
parameters: {version: 0.3.17}
network: pysyncobj.yaml
workload:
  send: {http: /put/$key/$word, ports: {api: 8080}}
  find: {http: /local/$key, value: value == $word, within: 5s, ports: {api: 8080}}
  rate: 12/s
  timeout: 5s
timeline:
  - {at: 0s, request: {where: leader, http: /fill/1000, ports: {api: 8080}}, name: fill}  # a snapshot of several chunks
  - {at: 3s, for: 8s, isolate: {where: leader}, name: alone}
  # Left alone, the library compacts every 300 s or 5000 entries.
  - {at: 9s, request: {but: alone, http: /compact, ports: {api: 8080}}, name: compact}
