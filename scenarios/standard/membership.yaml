seatrial: 2
name: membership
about: >-
  Remove a validator with the network's own operation, and add it again. Then isolate f other validators,
  so that it must vote again.
network: network.yaml
needs: [removal, peers]
timeline:
  - {for: 10s, request: {operation: any removal}, name: leave}
  - {for: 1.5 failovers, isolate: {of: nodes, but: leave, pick: any f}, only_if: spare_validator, name: leave-others}
