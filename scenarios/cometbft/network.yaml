# Four validators with CometBFT's example application. See README.md for installation.
driver: local
quorum: 2/3
needs: {cometbft: GOBIN=~/.cache/seatrial/programs go install github.com/cometbft/cometbft/cmd/cometbft@v0.38.26}
observe: cometbft
setup:
  - {run: [cometbft, testnet, --v, 4, --o, $run/net, --starting-ip-address, $v1.address]}
  - {of: validators, copy: $run/net/node$offset, to: $data}
  # A validator with a third of the power, rounded down, skips block sync. With a power of 1 each, all four would.
  - {of: validators, run: [sed, -i, 's/"power": "1"/"power": "10"/', $data/config/genesis.json]}
nodes:
  group: validators
  names: v
  count: 4
  stake: 10
  run: [cometbft, node, --home, $data, --proxy_app, kvstore]
  ready: {port: 26657}
workload: {send: cometbft, rate: 10/s, timeout: 15s}
# Changes of the validator set, which need --allow-exec. A removed validator continues as a full node.
operations:
  remove-validator: {command: [python3, ./power.py, $data, 0], timeout: 60s, stake: 0, undo: add-validator}
  raise-power: {command: [python3, ./power.py, $data, 30], timeout: 60s, stake: 30, undo: add-validator}
  add-validator: {command: [python3, ./power.py, $data, 10], timeout: 60s, stake: 10}
# Remove this for an application with nonces or sequence numbers.
waive:
  - check: nothing_twice
    steps: [restart, upgrade, kill, interrupt_start, power_loss]
    reason: kvstore has no replay protection, and a restart empties the mempool's cache
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
