seatrial: 2
name: etcd-membership
about: Compact, defragment and take a snapshot. Then remove a member and kill another, so that three of four must keep serving.
network: dynamic-network.yaml
timeline:
  - {at: 1s, request: {operation: compact, pick: 1}}
  - {at: 2s, request: {operation: defragment, pick: 1}}
  - {at: 3s, request: {operation: snapshot, pick: 1}}
  - {at: 6s, for: 16s, request: {operation: remove-member, pick: 1}, name: removal}
  - {at: 10s, for: 10s, kill: {pick: 1, but: removal}}
