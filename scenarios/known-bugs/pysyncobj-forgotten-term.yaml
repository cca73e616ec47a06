seatrial: 2
name: pysyncobj-forgotten-term
about: Restart two of three members together. They must remember their term, and elect no second leader.
parameters: {version: 0.3.11}
network: pysyncobj.yaml
workload:
  - name: keys
    send: {http: /put/$key/$word, ports: {api: 8080}}
    find: {http: /local/$key, value: value == $word, within: 10s, ports: {api: 8080}}
    rate: 6/s
  - name: registers
    send: {http: /put/$key/$value, ports: {api: 8080}}
    register:
      read: {http: /get/$key, value: value, ports: {api: 8080}}
      cas: {http: /cas/$key/$value/$expected, ok: swapped == true, ports: {api: 8080}}
    rate: 12/s
limits: {lose_quorum: true}
timeline:
  - {at: 1s, for: 3s, pause: {where: leader}}  # raises the term above 1
  - {at: 12s, for: 1s, kill: [n1, n2], repeat: {times: 5, every: 10s}}
