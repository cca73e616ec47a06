# Four validators with CometBFT's example application. See README.md for installation.
driver: local
needs: {cometbft: GOBIN=~/.cache/seatrial/programs go install github.com/cometbft/cometbft/cmd/cometbft@v0.38.26}
observe: cometbft
setup:
  - {run: [cometbft, testnet, --v, 4, --o, $run/net, --starting-ip-address, $v1.address]}
  - {of: validators, copy: $run/net/node$offset, to: $data}
nodes:
  group: validators
  names: v
  count: 4
  run: [cometbft, node, --home, $data, --proxy_app, kvstore]
  ready: {port: 26657}
