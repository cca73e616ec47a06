seatrial: 1
name: cometbft-load
about: Send transactions during a partition, a validator crash and clock skew. No acknowledged transaction may be lost or duplicated.
network: network.yaml
workload: {send: cometbft, rate: 40/s, timeout: 15s}
timeline:
  - {at: 5s, for: 8s, partition: halves, name: split}
  - {at: end of split + 14s, for: 6s, kill: {pick: 1}, name: crash}
  - {at: end of crash + 8s, for: 8s, clock: {pick: 1, offset: +30s}, name: ahead}
expect:
  - {before: faults, that: [connected, {progress: height}]}
  # A round whose proposer is down takes about 6 s with the default time-outs.
  - {during: crash, within: 3s, that: {serves: {but: crash, share: 90%, latency: 8s, each: true}}}
  - {after: faults, within: 15s, that: [connected, {serves: {latency: 5s, each: true}}, {progress: finalized}]}
  - {always: [no_crash, nothing_lost, nothing_twice, {no_conflict: finalized}, {never_back: finalized}]}
