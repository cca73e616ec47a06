seatrial: 2
name: cometbft-twins
about: Run a validator twice, on both sides of a partition. The other validators must not finalize conflicting blocks. With two twins (f + 1), they do.
parameters: {validators: [v4]}
network:
  driver: local
  needs: {cometbft: GOBIN=~/.cache/seatrial/programs go install github.com/cometbft/cometbft/cmd/cometbft@v0.38.26}
  observe: cometbft
  setup:
    - {run: [cometbft, testnet, --v, 4, --n, 2, --o, $run/net, --starting-ip-address, $v1.address]}
    - {of: [validators, spares], copy: $run/net/node$offset, to: $data}
  nodes:
    - {group: validators, names: v, count: 4, run: [cometbft, node, --home, $data, --proxy_app, kvstore], ready: {port: 26657}}
    - {group: spares, names: t, count: 2, waits: true, helper: true, run: [cometbft, node, --home, $data, --proxy_app, kvstore]}
timeline:
  - {at: 1s, for: 35s, twins: {of: $validators, spares: spares, keys: [config/priv_validator_key.json]}, name: double}
expect:
  # Side b has a quorum only if its twins vote.
  - {during: double, within: 20s, that: {progress: {fact: height, of: double.b}}, name: voting}
