seatrial: 2
name: slow-link
about: Add 150 ms of latency each way and a bandwidth limit to one node's links for 12 s. It must stay within three blocks of the others and catch up.
network:
  driver: local
  nodes: {count: 7, use: devnet}
timeline:
  - {at: 2s, for: 12s, link: {of: n7, delay: 150ms, jitter: 20ms, rate: 512kbit}, name: slow}
expect:
  - {during: slow, within: 3s, that: [connected, lag <= 3]}
