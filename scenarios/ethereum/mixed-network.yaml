# The participants of network.yaml, of which the fourth runs Lodestar instead of Prysm.
driver: local
needs: {geth: version 1.17, prysmctl: Prysm 7.1, beacon-chain: Prysm 7.1, validator: Prysm 7.1, lodestar: version 1.23, openssl: any version}
participants: {of: [el, cl, vc], consensus: cl}
units: {slot: 4s, epoch: 8 slots}
genesis: $begin
setup:
  - {run: [openssl, rand, -hex, -out, $run/jwt, 32]}
  - {of: el, run: [python3, ./keys.py, execution, $data], save: enode}
  - {of: cl, run: [python3, ./keys.py, consensus, $data], save: peer}
  # Lodestar has a fixed number of aggregators. It derives a list's length from the voting period, which Prysm fixes at 2048 slots.
  - {run: [sed, -n, -e, "s/^TARGET_AGGREGATORS.*/EPOCHS_PER_ETH1_VOTING_PERIOD: 256/", -e, w $run/chain.yaml, chain.conf]}
  - {run: [date, +%s, --date, 60 seconds], save: begin}
  - run: [prysmctl, testnet, generate-genesis, --fork, deneb, --num-validators, 16, --genesis-time, $begin, --chain-config-file, chain.conf,
      --geth-genesis-json-in, genesis.json, --geth-genesis-json-out, $run/genesis.json, --output-ssz, $run/genesis.ssz]
  - {of: el, run: [geth, --datadir, $data, init, $run/genesis.json]}
nodes:
  - group: el
    names: el
    count: 4
    lists: {enodes: {of: el, but: $name, each: '"enode://$enode@$address:30303"'}}
    files: {geth.toml: geth.toml}
    run: [geth, --config, $data/geth.toml, --datadir, $data, --nodekey, $data/node.key, --authrpc.jwtsecret, $run/jwt,
      --nat, none, --cache, 64, --ipcdisable]
    ready: {port: 8545}
    observe: {use: geth, every: 1s, timeout: 3s}
  - group: cl
    names: cl
    count: 4
    lists: {peers: {of: cl, but: $name, each: /ip4/$address/tcp/13000/p2p/$peer}}
    run: [sh, ./client.sh, cl, $participant]
    env: {RUN: $run, DATA: $data, EL: $el.address, CL: $address, PEERS: $peers}
    ready: {port: 5052, within: 3m}
    observe: [{use: beacon, every: 1s, timeout: 3s}, {use: beacon-validators, timeout: 3s}]
  - group: vc
    names: vc
    count: 4
    run: [sh, ./client.sh, vc, $participant]
    env: {RUN: $run, DATA: $data, CL: $cl.address}
