seatrial: 2
name: compare-halves
about: >-
  Upgrade every other node and restart the others at the same moment, and measure both versions side by side.
  Then force many reconnects and measure again, so that a leak per connection shows.
network: network.yaml
needs: [mixed_versions]
limits: {lose_quorum: true}
timeline:
  - {upgrade: {to: last version}, role: alternate, name: upgrade}
  - {at: upgrade, restart: {signal: term}, role: other_half, measure: 45s, name: restart-previous}
  - reset: {between: [nodes, nodes], optional: true}
    repeat: {times: 12, every: 1.25s}
    measure: 30s
    name: reconnects
