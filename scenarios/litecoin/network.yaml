driver: local
quorum: 1/2
needs: {litecoind: sudo apt-get install litecoind}
observe: {use: bitcoind, ports: {rpc: 19443}, login: {file: $data/regtest/.cookie}}
nodes:
  names: l
  count: 4
  lists: {peers: {of: nodes, each: '$address:19444'}}
  run: [sh, ./node.sh, $data, $peers, $index]
  ready: {port: 19443}
setup:
  - {run: [sh, ./meet.sh, $data, $peers], of: nodes, after: start, within: 30s}
  - {run: [litecoin-cli, -regtest, -datadir=$data, -named, createwallet, wallet_name=own, load_on_startup=true], of: nodes, after: start, within: 30s}
  - {run: [litecoin-cli, -regtest, -datadir=$data, getnewaddress], of: nodes, after: start, save: wallet}
  # While its latest block is more than a day old, a node stays in initial block download and relays nothing.
  - {run: [sh, ./coins.sh, $data, $l1.wallet, $l2.wallet, $l3.wallet, $l4.wallet], of: l1, after: start, within: 30s}
