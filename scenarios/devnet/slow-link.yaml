seatrial: 1
name: slow-link
about: Add 150 ms of latency each way and a bandwidth limit to one node's links for 12 s. It must stay within three blocks of the others and catch up.
network:
  driver: local
  nodes: {count: 7, use: devnet}
timeline:
  - {at: 2s, for: 12s, link: {of: n7, delay: 150ms, jitter: 20ms, rate: 512kbit}, name: slow}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: slow, within: 3s, that: [connected, lag <= 3, {progress: {fact: height, but: slow}}]}
  - {after: slow, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: height}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
