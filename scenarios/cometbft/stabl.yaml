seatrial: 2
name: cometbft-stabl
about: Measure the sensitivity of latency to crashes and partitions with 'seatrial sweep'. See README.md.
parameters: {fault: crash}
sweep:
  fault:
    control: none
    crash: {kill: v4, for: 30s}
    transient: {kill: [v3, v4]}
    partition: {partition: {sides: [[v1, v2], [v3, v4]]}}
duration: 45s
limits: {lose_quorum: true}
timeline:
  - {at: 6s, for: 10s, fault: $fault}
workload: {send: cometbft, rate: 20/s, timeout: 60s, to: [v1, v2]}
network:
  driver: local
  quorum: 2/3
  needs: {cometbft: GOBIN=~/.cache/seatrial/programs go install github.com/cometbft/cometbft/cmd/cometbft@v0.38.26}
  observe: cometbft
  setup:
    - {run: [cometbft, testnet, --v, 4, --o, $run/net, --starting-ip-address, $v1.address]}
    - {of: nodes, copy: $run/net/node$offset, to: $data}
  nodes:
    names: v
    count: 4
    # A client waits for its block for as long as the chain halts.
    env: {CMT_RPC_TIMEOUT_BROADCAST_TX_COMMIT: 60s, CMT_RPC_MAX_SUBSCRIPTION_CLIENTS: "2000"}
    run: [cometbft, node, --home, $data, --proxy_app, kvstore, --p2p.pex=false]
    ready: {port: 26657}
