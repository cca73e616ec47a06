seatrial: 2
name: neo-go-blackout
about: Kill all validators just after a new block. They must not replace it, because dBFT blocks are final.
parameters: {source: /usr/src/neo-go}  # NeoGo's source folder has the wallets of its private network
network:
  driver: local
  needs: {neo-go: install NeoGo 0.122.0}
  quorum: 2/3
  setup:
    - {of: nodes, copy: $source/.docker/wallets/wallet$index.json, to: $data/wallet.json}
    - {of: nodes, run: [sh, -c, 'echo one two three four | cut -d " " -f $index'], save: password}
  nodes:
    count: 4
    lists: {peers: {of: nodes, but: $name, each: '"$address:20333"'}}
    files: {neo-go.cfg: neo-go.cfg}
    run: [neo-go, node, --config-file, $data/neo-go.cfg, --force-timestamp-logs]
    ready: {port: 30333}
  observe:
    - {rpc: getbestblockhash, params: [], ports: {rpc: 30333}, facts: {best: .}}
    - {rpc: getblockheader, params: [$fact.best, 1], ports: {rpc: 30333}, facts: {height: index, finalized: [index, hash]}}
    - {rpc: getblockhash, params: [$height], ports: {rpc: 30333}, facts: {finalized: [$height, .]}}
limits: {lose_quorum: true}
timeline:
  - {when: {is: height >= 7, share: 1}, within: 60s, for: 2s, kill: nodes, name: blackout}
