seatrial: 2
name: cometbft-blocksync
about: Restart an isolated validator that has a quorum by itself. It must leave block sync and produce blocks.
parameters: {version: 0.38.9}
network:
  driver: local
  observe: cometbft
  setup:
    - {run: [cometbft-$version, testnet, --home, $run/home, --v, 3, --o, $run/net, --starting-ip-address, $v1.address]}
    - {of: nodes, copy: $run/net/node$offset, to: $data}
    - {of: nodes, run: [python3, ./voting_power.py, $data/config/genesis.json, 10]}
  nodes:
    names: v
    count: 3
    stake: [10, 1, 1]
    run: [cometbft-$version, node, --home, $data, --proxy_app, kvstore]
    ready: {port: 26657}
limits: {lose_quorum: true, hit: 100%}
recovery: 15s
timeline:
  - {at: 1s, for: 22s, isolate: v1, name: alone}
  - {at: 2s, restart: v1, name: restarted}
