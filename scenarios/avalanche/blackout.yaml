seatrial: 1
name: avalanche-blackout
about: Kill all validators at once. They must resume with every accepted block.
parameters: {keys: keys, release: good}
network: network.yaml
workload:
  send: {use: evm, http: /ext/bc/C/rpc, ports: {http: 9650}, key: {file: funder.key}}
  rate: 5/s
define:
  healthy: [connected, synced, {agree: head}, {progress: height}]
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 2s, kill: validators, name: blackout}
expect:
  - {before: faults, within: 120s, that: healthy}
  - {after: blackout, within: 60s, that: [healthy, serves, prefix_intact]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}, nothing_lost, nothing_twice]}
