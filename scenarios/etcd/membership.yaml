seatrial: 1
name: etcd-membership
about: Compact, defragment and take a snapshot. Then remove a member and kill another, so that three of four must keep serving.
network: dynamic-network.yaml
workload: {send: etcd, rate: 50/s, timeout: 2s}
timeline:
  - {at: 1s, request: {operation: compact, pick: 1}}
  - {at: 2s, request: {operation: defragment, pick: 1}}
  - {at: 3s, request: {operation: snapshot, pick: 1}}
  - {at: 6s, for: 16s, request: {operation: remove-member, pick: 1}, name: removal}
  - {at: 10s, for: 10s, kill: {pick: 1, but: removal}}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: faults, within: 15s, that: [up, {is: leader, share: exactly 1}, {serves: {latency: 1s, each: true}}]}
  - {always: [no_crash, nothing_lost, no_stale_read, {never_back: height}]}
  - {always: {available: 8s}}
