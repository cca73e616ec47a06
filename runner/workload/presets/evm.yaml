about: >-
  Signs transactions for any EVM chain, with the write's key as data. Requires the extra 'seatrial[evm]', and the
  private key of a funded account: 'send: {use: evm, key: {env: NAME}}'. A write is acknowledged once the node has
  it in a block, with 'find.behind' blocks above it. The default 'timeout' is 30 s. A dropped or stranded
  transaction is sent again, but a confirmed one never. Each node gets one sender for every 16 requests within
  'timeout', up to 64. Requests are skipped until the senders are funded; a rejected funding makes the trial
  inconclusive. The key is never stored. Remote hosts need the extra too.
source: https://ethereum.github.io/execution-apis
tried: live
ran_against: avalanchego 1.13.5, go-ethereum 1.13.15 with Clique, 1.17.3 with Prysm 7.1.6, and 1.17.12 under Amsterdam
send: {rpc: eth_sendRawTransaction, ports: {http: 8545}}
find: {rpc: eth_getBlockByNumber, params: [0x$height, true], ports: {http: 8545}, coded: hex, value: $key}
