seatrial: 1
name: lossy
about: Add packet loss, duplication and latency to every link for 12 s. The nodes must stay connected, keep producing blocks and agree afterwards.
network:
  driver: local
  nodes: {count: 7, use: devnet}
timeline:
  - {at: 2s, for: 12s, link: {delay: 20ms, jitter: 10ms, loss: 5%, duplicate: 2%}, name: storm}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: storm, within: 3s, that: [connected, {progress: height}, {progress: finalized}]}
  - {after: storm, within: 10s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
