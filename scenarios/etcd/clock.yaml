seatrial: 2
name: etcd-clock
about: Skew one member's clock 30 s ahead for 45 s. The cluster must keep accepting writes and log a clock drift warning.
network: network.yaml
timeline:
  - {at: 2s, for: 45s, clock: {pick: 1, offset: +30s}, name: ahead}
# Members measure each other's clocks twice a minute (server/etcdserver/api/rafthttp/probing_status.go).
expect:
  - {during: ahead, that: [{is: leader, share: exactly 1}, {progress: height}]}
  - {during: ahead, that: {log: {match: clock difference against peer|high clock drift}}}
  - {always: {no_conflict: head}}
