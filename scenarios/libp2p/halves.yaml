seatrial: 2
name: libp2p-halves
about: Partition a gossipsub network over QUIC. The overlay must split and heal, and messages must reach all nodes again.
parameters: {redial: "true"}   # false: nodes never reconnect, and the scenario is violated
network: network.yaml
workload: {send: {http: /publish/$key, post: {}, ports: {api: 8080}}, rate: 5/s}
define:
  delivered: {propagates: {match: 'received "(\w+)"', latency: 2s}}
timeline:
  - {at: 5s, for: 10s, partition: halves, name: split}
expect:
  - {before: faults, that: [{connected: {graph: mesh}}, delivered]}
  - {during: split, within: 7s, that: [{not: connected}, {not: {connected: {graph: connections}}}]}
  - {after: split, within: 15s, hold: 4s, that: [degree_recovers, delivered]}
