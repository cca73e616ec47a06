# Parameters: the programs 'old' and 'new', the upgrade's name 'plan', and its height 'halt'.
driver: local
quorum: 2/3
observe:
  # The application's version. It comes first, to take precedence over CometBFT's version, which an upgrade need not change.
  - {http: /abci_info, ports: {rpc: 26657}, facts: {version: result.response.version}}
  - cometbft
  # The application's hash after each block. A non-deterministic migration gives different hashes.
  - {http: /block_results, ports: {rpc: 26657}, facts: {state: [result.height, result.app_hash]}}
  - {http: '/block_results?height=$height', ports: {rpc: 26657}, facts: {state: [result.height, result.app_hash]}}
setup:
  - {run: [sh, ./genesis.sh, $old, $run/net, v1, v2, v3, v4]}
  - {of: validators, copy: $run/net/$name, to: $data}
  - {of: validators, run: [$old, comet, show-node-id, --home, $data], save: id}
  # With '--gas auto', a transaction that cannot succeed yet fails the command, which is then retried.
  - {of: v1, after: start, within: 30s, run: [$old, tx, upgrade, software-upgrade, $plan, --upgrade-height, $halt, --no-validate,
      --title, upgrade, --summary, upgrade, --deposit, 10000000stake,
      --from, validator, --home, $data, --keyring-backend, test, --chain-id, trial, --gas, auto, --gas-adjustment, 2, --yes]}
  # v4 abstains, so that it can be wiped: it would repeat its vote after the end of the voting.
  - {of: validators, but: v4, after: start, within: 15s, run: [$old, tx, gov, vote, 1, 'yes',
      --from, validator, --home, $data, --keyring-backend, test, --chain-id, trial, --gas, auto, --gas-adjustment, 2, --yes]}
nodes:
  group: validators
  names: v
  count: 4
  lists: {peers: {of: validators, each: $id@$address:26656}}
  run: [$old, start, --home, $data, --p2p.persistent_peers, $peers, --p2p.pex=false, --minimum-gas-prices, 0stake]
  ready: {port: 26657}
  version: old
  versions:
    new: {run: [$new, start, --home, $data, --p2p.persistent_peers, $peers, --p2p.pex=false, --minimum-gas-prices, 0stake]}
halt: {when: {log: 'NEEDED at height: $halt'}, within: 2m}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
