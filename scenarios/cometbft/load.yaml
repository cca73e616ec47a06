seatrial: 2
name: cometbft-load
about: Send transactions during a partition, a validator crash and clock skew. No acknowledged transaction may be lost or duplicated.
network: network.yaml
workload: {send: cometbft, rate: 40/s, timeout: 15s}
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {for: 6s, kill: {pick: 1}, name: crash}
  - {for: 8s, clock: {pick: 1, offset: +30s}, name: ahead}
expect:
  # A round whose proposer is down takes about 6 s with the default time-outs.
  - {during: crash, within: 3s, that: {serves: {but: crash, share: 90%, latency: 8s, each: true}}}
