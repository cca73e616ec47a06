seatrial: 2
name: eclipse
about: Eclipse one node for 12 s, so that it reaches only three attackers. Afterwards, at least half of its peers must be honest again.
network:
  driver: local
  nodes:
    - {group: honest, names: n, count: 9, use: devnet, layer: 500ms}
    - {group: attackers, names: a, count: 3, use: devnet, layer: 500ms}
timeline:
  - {at: 2s, for: 12s, eclipse: {of: n7, peers: attackers}, name: eclipse}
expect:
  - {before: faults, that: degree >= 3}
  - {during: eclipse, within: 8s, that: {eclipsed: {of: n7, peers: attackers}}}
  - {after: eclipse, within: 15s, hold: 3s, that: {not: {eclipsed: {of: n7, peers: attackers, above: 50%}}}}
