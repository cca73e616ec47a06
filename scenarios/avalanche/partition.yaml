seatrial: 1
name: avalanche-partition
about: Split five validators into two and three for 20 s. Neither side may accept a block.
parameters: {keys: keys, release: good}
network: network.yaml
workload:
  send: {use: evm, http: /ext/bc/C/rpc, ports: {http: 9650}, key: {file: funder.key}}
  rate: 5/s
define:
  healthy: [connected, synced, {agree: head}, {progress: height}]
timeline:
  - {at: 5s, for: 20s, partition: halves, name: split}
expect:
  - {before: faults, within: 120s, that: healthy}
  - {during: split, within: 5s, that: {stalled: height}}
  - {after: split, within: 30s, that: [healthy, serves]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}, nothing_lost, nothing_twice]}
