about: >-
  The validators of an Ethereum beacon chain; use it after 'beacon'. 'slashed' counts the slashed validators that are
  not yet withdrawable. 'validators' counts all of them, and is unknown above about 20,000, where the response exceeds
  1 MiB.
source: https://ethereum.github.io/beacon-APIs/
tried: live
ran_against: Prysm 7.1.6 and Lodestar 1.23.0
observe:
  - http: /eth/v1/beacon/states/head/validators?status=active_slashed&status=exited_slashed
    ports: {http: 5052}
    layer: consensus
    every: 5s
    facts: {slashed: length(data)}
  - http: /eth/v1/beacon/states/head/validator_balances
    ports: {http: 5052}
    every: 10s
    facts: {validators: length(data)}
