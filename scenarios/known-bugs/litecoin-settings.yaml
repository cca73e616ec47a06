seatrial: 2
name: litecoin-settings
about: Restart a node while its disk is full. It must run again once the disk has space.
network:
  driver: local
  quorum: 1/2
  needs: {litecoind: sudo apt-get install litecoind}
  observe: {use: bitcoind, ports: {rpc: 19443}, login: {file: $data/regtest/.cookie}}
  nodes:
    names: l
    count: 3
    lists: {peers: {of: nodes, each: '$address:19444'}}
    run: [sh, ../litecoin/node.sh, $data, $peers, $index]
    ready: {port: 19443}
    restarts: always  # as under systemd
  setup:
    - {run: [sh, ../litecoin/meet.sh, $data, $peers], of: nodes, after: start, within: 30s}
    - {run: [litecoin-cli, -regtest, -datadir=$data, generatetodescriptor, 1, raw(51)], of: l1, after: start, within: 30s}
recovery: 30s
timeline:
  - {at: 1s, for: 12s, starve: {of: l3, disk: full}, name: full}
  - {at: 3s, restart: l3, name: restarted}
