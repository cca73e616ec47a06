# Four signers of a proof-of-authority (Clique) chain with a 2 s block time. See README.md for installation.
driver: local
needs: {geth: GOBIN=~/.cache/seatrial/programs go install -ldflags=-checklinkname=0 github.com/ethereum/go-ethereum/cmd/geth@v1.13.15}
observe: geth
quorum: 1/2
recovery: 40s
setup:
  # Delay genesis until the signers are connected; otherwise each would sign a different first block.
  - {run: [date, +%s, --date, 10 seconds], save: begin}
  - {run: [sh, -c, "sed s/BEGIN/$begin/ genesis.json > $run/genesis.json"]}
  - {run: [geth, --datadir, $run/new, init, $run/genesis.json]}
  - {of: signers, copy: $run/new, to: $data}
  - {of: signers, run: [cat, keys/$name.address], save: account}
nodes:
  group: signers
  names: g
  count: 4
  files: {config.toml: config.toml, keystore/key: keys/$name.json}
  run: [geth, --datadir, $data, --config, $data/config.toml, --nodekey, keys/$name, --networkid, 7777, --syncmode, full, --ipcdisable,
    --http, --http.api, "eth,net,web3,clique,admin",
    --mine, --miner.etherbase, $account, --unlock, $account, --password, keys/password, --allow-insecure-unlock]
  ready: {port: 8545}
