seatrial: 2
name: compare-periods
about: >-
  Measure each version after the same history: all nodes restart, and one loses all its connections. With a
  planned halt, measure before the halt and after the upgrade.
network: network.yaml
needs: [versions]
limits: {lose_quorum: true}
timeline:
  - {restart: {signal: term}, only_if: mixed_versions, name: restart-previous}
  - for: 5s
    partition: {sides: {one: {pick: any 1}, others: rest}, reject: true}
    only_if: [mixed_versions, peers]
    measure: 30s
    name: cut-previous
  - {upgrade: {to: last version}, name: upgrade}
  - for: 5s
    partition: {sides: {one: cut-previous.one, others: rest}, reject: true}
    only_if: [mixed_versions, peers]
    measure: 30s
    name: cut-candidate
