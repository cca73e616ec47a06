seatrial: 2
name: rollback
about: >-
  Upgrade all nodes and let the candidate work. Then return all of them to the previous version, which must
  recover, keep working, and have every write and final block.
network: network.yaml
needs: [mixed_versions]
limits: {lose_quorum: true}
timeline:
  - {upgrade: {to: last version}, measure: 10s, name: upgrade}
  - {upgrade: {to: first version}, measure: 1 failover, name: rollback}
