seatrial: 2
about: Every shape of a partition, one way, single links, everybody alone.
network: {driver: local, nodes: {count: 9, use: devnet}}
limits: {lose_quorum: true, hit: 100%, time: 20m, blind: 30s}
timeline:
  - {at: 5s, for: 8s, partition: thirds}
  - {at: 40s, for: 8s, partition: minority, name: few}
  - {at: 80s, for: 8s, partition: {shape: bridge, over: n3}, name: bridged}
  - {at: 2m, for: 8s, partition: majorities_ring, name: ring}
  - {at: 3m, for: 8s, partition: {shape: random, of: [n1, n2, n3, n4], others: bridge}}
  - {at: 4m, for: 8s, partition: {sides: [{of: n1, but: n2}, [n3, n4], rest]}, name: listed}
  - {at: 5m, for: 8s, cut: {from: n1, to: [n2, n3]}, name: deaf}
  - {at: 6m, for: 20s, cut: {between: [{pick: 3}, nodes]}, onset: 5s, heal: {over: 6s, order: reverse}, name: links}
  - {at: 7m, for: 20s, isolate: {pick: 2}, flap: {every: 4s, for: 1s}, name: blinking}
  - {at: 8m, for: 20s, eclipse: {of: n9, peers: [n1, n2]}, name: dark}
expect:
  - {during: bridged, that: {up: {of: bridged.bridge}}, name: bridge-lives}
  - {during: dark, within: 5s, that: {eclipsed: {of: n9, peers: dark.peers, above: 90%}}}
  - {during: links, that: components >= 1, missing: 10%}
  - {after: blinking, within: 20s, despite: dark, that: [degree_recovers, degree >= 2]}
