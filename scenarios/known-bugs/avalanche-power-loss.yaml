seatrial: 1
name: avalanche-power-loss
about: Cut the power of all validators, whose default database never syncs its writes. Requires root.
parameters: {keys: keys, release: good}
network: ../avalanche/network.yaml
workload:
  send: {use: evm, http: /ext/bc/C/rpc, ports: {http: 9650}, key: {file: ../avalanche/funder.key}}
  rate: 5/s
define:
  healthy: [connected, synced, {agree: head}, {progress: height}]
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 2s, power_loss: validators, name: blackout}
expect:
  - {before: faults, within: 120s, that: healthy}
  - {after: blackout, within: 60s, that: [healthy, prefix_intact]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}, nothing_lost, nothing_twice]}
