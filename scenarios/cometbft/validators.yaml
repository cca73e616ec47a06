seatrial: 1
name: cometbft-validators
about: Give one validator half of the voting power while another crashes. Then remove a validator and add it again.
network: network.yaml
timeline:
  - {at: 1s, for: 30s, request: {operation: raise-power, of: v1}, name: raised}
  - {at: 8s, for: 20s, kill: v2}
  - {at: end of raised + 2s, for: 5s, request: {operation: remove-validator, pick: 1}}
expect:
  - {before: faults, that: [connected, {progress: height}]}
  - {after: faults, within: 30s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
  - {always: {available: {within: 15s, fact: finalized}}}
