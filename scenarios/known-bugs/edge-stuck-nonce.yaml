seatrial: 2
name: edge-stuck-nonce
about: Cut a Polygon Edge validator off until its connections close. Its clients' accounts then stay stuck.
network:
  driver: local
  needs: {polygon-edge: "build release 1.3.2 with Go 1.20, so that it dials its boot nodes despite --no-discover"}
  quorum: 2/3
  setup:
    - {of: validators, run: [polygon-edge, secrets, init, --insecure, --data-dir, $data]}
    - {of: validators, run: [polygon-edge, secrets, output, --node-id, --data-dir, $data], save: id}
    - run: [polygon-edge, genesis, --consensus, ibft, --ibft-validator-type, ecdsa, --dir, $run/genesis.json,
        --premine, "0x8db97C7cEcE249c2b98bDC0226Cc4C2A57BF52FC", --validators-path, $run/data, --validators-prefix, v,
        --bootnode, /ip4/$v1.address/tcp/1478/p2p/$v1.id, --bootnode, /ip4/$v2.address/tcp/1478/p2p/$v2.id,
        --bootnode, /ip4/$v3.address/tcp/1478/p2p/$v3.id, --bootnode, /ip4/$v4.address/tcp/1478/p2p/$v4.id]
  nodes:
    group: validators
    names: v
    count: 4
    run: [polygon-edge, server, --data-dir, $data, --chain, $run/genesis.json, --no-discover, --seal,
      --libp2p, $address:1478, --jsonrpc, 127.0.0.1:8545, --grpc-address, 127.0.0.1:9632]
    ready: {port: 8545}
  observe: evm
workload: {send: {use: evm, key: {file: ../avalanche/funder.key}}, rate: 4/s}
timeline:
  - {for: 45s, partition: {sides: {small: v1, big: rest}}, name: split}
