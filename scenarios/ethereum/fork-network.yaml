# The participants of network.yaml, with a release, 'electra', that schedules that fork at epoch $fork.
driver: local
needs: {geth: version 1.17, prysmctl: Prysm 7.1, beacon-chain: Prysm 7.1, validator: Prysm 7.1, openssl: any version}
participants: {of: [el, cl, vc], consensus: cl}
units: {slot: 4s, epoch: 8 slots}
genesis: $begin
setup:
  - {run: [openssl, rand, -hex, -out, $run/jwt, 32]}
  - {of: el, run: [python3, ./keys.py, execution, $data], save: enode}
  - {of: cl, run: [python3, ./keys.py, consensus, $data], save: peer}
  - {run: [date, +%s, --date, 30 seconds], save: begin}
  - run: [prysmctl, testnet, generate-genesis, --fork, deneb, --num-validators, 16, --genesis-time, $begin, --chain-config-file, chain.conf,
      --geth-genesis-json-in, genesis.json, --geth-genesis-json-out, $run/genesis.json, --output-ssz, $run/genesis.ssz]
  - {run: [sed, -n, -e, "/^ELECTRA_FORK_EPOCH/s/ .*/ $fork/", -e, w $run/electra.conf, chain.conf]}
  - run: [prysmctl, testnet, generate-genesis, --fork, deneb, --num-validators, 16, --genesis-time, $begin, --chain-config-file, $run/electra.conf,
      --geth-genesis-json-in, genesis.json, --geth-genesis-json-out, $run/electra.json, --output-ssz, $run/electra.ssz]
  - {of: el, run: [geth, --datadir, $data, init, $run/genesis.json]}
nodes:
  - group: el
    names: el
    count: 4
    lists: {enodes: {of: el, but: $name, each: '"enode://$enode@$address:30303"'}}
    files: {geth.toml: geth.toml}
    run: [geth, --config, $data/geth.toml, --datadir, $data, --nodekey, $data/node.key, --authrpc.jwtsecret, $run/jwt,
      --nat, none, --cache, 64, --ipcdisable]
    version: deneb
    versions:
      electra: {env: {GETH_OVERRIDE_GENESIS: $run/electra.json}, config_only: true}
    ready: {port: 8545}
    observe: {use: geth, every: 1s, timeout: 3s}
  - group: cl
    names: cl
    count: 4
    lists: {peers: {of: cl, but: $name, each: /ip4/$address/tcp/13000/p2p/$peer}}
    run: [beacon-chain, --config-file, beacon-chain.conf, --datadir, $data, --genesis-state, $run/genesis.ssz, --sync-from, head,
      --execution-endpoint, http://$el.address:8551, --jwt-secret, $run/jwt, --rpc-host, $address,
      --p2p-priv-key, $data/node.key, --p2p-local-ip, $address, --peer, $peers, --bootstrap-node=]
    version: deneb
    versions:
      electra:
        config_only: true
        run: [beacon-chain, --config-file, beacon-chain.conf, --datadir, $data, --genesis-state, $run/genesis.ssz, --sync-from, head,
          --execution-endpoint, http://$el.address:8551, --jwt-secret, $run/jwt, --rpc-host, $address,
          --p2p-priv-key, $data/node.key, --p2p-local-ip, $address, --peer, $peers, --bootstrap-node=, --chain-config-file, $run/electra.conf]
    ready: {port: 5052, within: 3m}
    observe:
      - {use: beacon, every: 1s, timeout: 3s}
      - {use: beacon-validators, timeout: 3s}
      - {http: /eth/v1/beacon/states/head/fork, ports: {http: 5052}, every: 2s, timeout: 3s, facts: {fork_epoch: data.epoch}}
  - group: vc
    names: vc
    count: 4
    run: [validator, --config-file, validator.conf, --datadir, $data, --beacon-rpc-provider, $cl.address:4000,
      --interop-num-validators, 4, --interop-start-index, $(4*(participant-1))]
    version: deneb
    versions:
      electra:
        config_only: true
        run: [validator, --config-file, validator.conf, --datadir, $data, --beacon-rpc-provider, $cl.address:4000,
          --interop-num-validators, 4, --interop-start-index, $(4*(participant-1)), --chain-config-file, $run/electra.conf]
