seatrial: 2
name: cometbft-validators
about: Give one validator half of the voting power while another crashes. Then remove a validator and add it again.
network: network.yaml
timeline:
  - {at: 1s, for: 30s, request: {operation: raise-power, of: v1}, name: raised}
  - {at: 8s, for: 20s, kill: v2}
  - {for: 5s, request: {operation: remove-validator, pick: 1}}
