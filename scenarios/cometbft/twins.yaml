seatrial: 1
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
  - {before: faults, that: {progress: height}}
  # Side b has a quorum only if its twins vote.
  - {during: double, within: 20s, that: {progress: {fact: height, of: double.b, but: spares}}, name: voting}
  - {always: {no_conflict: {fact: finalized, but: double}}, name: safety}
  - {always: [{no_crash: {but: double}}, {never_back: {fact: finalized, but: double}}], name: others}
# Intended blind spots: defects of the twinned validators, which are Byzantine; liveness after the fault, because this
# scenario tests safety; and a lost write, because there is no workload.
