seatrial: 2
name: lossy
about: Add packet loss, duplication and latency to every link for 12 s. The nodes must stay connected, keep producing blocks and agree afterwards.
network:
  driver: local
  nodes: {count: 7, use: devnet}
timeline:
  - {at: 2s, for: 12s, link: {delay: 20ms, jitter: 10ms, loss: 5%, duplicate: 2%}, name: storm}
expect:
  - {during: storm, within: 3s, that: [connected, {progress: height}, {progress: finalized}]}
