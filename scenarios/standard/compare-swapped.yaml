seatrial: 2
name: compare-swapped
about: >-
  Repeat compare-halves with the halves swapped, so that a slow node is not taken for a slow version. The gate
  runs this only to confirm a difference.
network: network.yaml
needs: [mixed_versions]
limits: {lose_quorum: true}
timeline:
  - {upgrade: {to: last version}, role: other_half, name: upgrade}
  - {at: upgrade, restart: {signal: term}, role: alternate, measure: 45s, name: restart-previous}
  - reset: {between: [nodes, nodes], optional: true}
    repeat: {times: 12, every: 1.25s}
    measure: 30s
    name: reconnects
