seatrial: 2
name: avalanche-blackout
about: Kill all validators at once. They must resume with every accepted block.
parameters: {keys: keys, release: good}
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 2s, kill: validators, name: blackout}
expect:
  - {before: faults, within: 120s, that: synced}
  - {after: blackout, within: 60s, that: prefix_intact}
