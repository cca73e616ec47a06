about: >-
  Execution clients with Ethereum's JSON-RPC, such as go-ethereum, on a private chain or paired with a beacon node.
  From 1.14.11, 'total_difficulty' is unknown. 'beacon_parent' exists from Deneb on.
  'synced' is also false while a node only
  indexes transactions.
source: https://ethereum.github.io/execution-apis
tried: live
ran_against: go-ethereum 1.13.15 and 1.17.5
protocol: {optional: finalized, volatile_finality: true}
observe:
  - rpc: eth_getBlockByNumber
    params: [latest, false]
    ports: {http: 8545}
    layer: execution
    units: {height: block, head: block}
    facts:
      height: number
      head: [number, hash]
      block_age: timestamp
      total_difficulty: totalDifficulty || null
      beacon_parent: parentBeaconBlockRoot || null
  # Fetch blocks that other nodes reported and that this node passed between two polls.
  - rpc: eth_getBlockByNumber
    params: [0x$height, false]
    ports: {http: 8545}
    facts: {head: [number, hash]}
  - {rpc: eth_syncing, ports: {http: 8545}, every: 1s, facts: {synced: {not: .}}}
  - {rpc: net_peerCount, ports: {http: 8545}, every: 1s, facts: {peers: .}}
  # A chain without a beacon node has no finalized block, and go-ethereum returns an error.
  - rpc: eth_getBlockByNumber
    params: [finalized, false]
    ports: {http: 8545}
    every: 1s
    units: {finalized: block}
    facts: {finalized: [number, hash]}
  # Only heights up to the node's own finalized block are queried.
  - rpc: eth_getBlockByNumber
    params: [0x$height, false]
    ports: {http: 8545}
    facts: {finalized: [number, hash]}
  # The graph 'peers' needs 'admin' in --http.api. Without it, only that graph is unknown.
  # Every client's 'enode' has the public key. Its 'id' is that key, its compressed form, or its hash.
  - {rpc: admin_nodeInfo, ports: {http: 8545}, every: 5s, id: "[enode, id][?@]"}
  - {rpc: admin_peers, ports: {http: 8545}, every: 1s, graphs: {peers: "[].[enode || id][]"}}
calls_from: evm
# A namespace that --http.api does not list is refused by both versions, and is not compared.
calls:
  eth_getHeaderByNumber: {rpc: eth_getHeaderByNumber, params: [0x$height]}
  eth_getHeaderByHash: {rpc: eth_getHeaderByHash, params: [$arg.hash]}
  eth_getRawTransactionByHash: {rpc: eth_getRawTransactionByHash, params: [$arg.tx]}
  eth_call (state override):
    rpc: eth_call
    params:
      - {to: '0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'}
      - latest
      - {'0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e': {balance: '0x2a', code: '0x303160005260206000f3'}}
    about: final
  debug_getRawBlock: {rpc: debug_getRawBlock, params: [0x$height]}
  debug_getRawReceipts: {rpc: debug_getRawReceipts, params: [0x$height]}
  # Without 'reexec: 0', a node would replay old blocks to rebuild their state.
  debug_traceTransaction:
    {rpc: debug_traceTransaction, params: [$arg.tx, {tracer: callTracer, reexec: 0}], about: state}
  debug_traceCall:
    rpc: debug_traceCall
    params: [{gas: '0x40000', data: '0x6001600055600160206000a1'}, latest, {}]
    about: final
  clique_getSigners: {rpc: clique_getSigners, params: [0x$height]}
  clique_getSignersAtHash: {rpc: clique_getSignersAtHash, params: [$arg.hash]}
  clique_getSigner: {rpc: clique_getSigner, params: [$arg.hash]}
  clique_getSnapshot: {rpc: clique_getSnapshot, params: [0x$height]}
  clique_status: {rpc: clique_status, ignore: [sealerActivity.*]}
  txpool_status: {rpc: txpool_status}
  txpool_contentFrom: {rpc: txpool_contentFrom, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'], about: missing}
  rpc_modules: {rpc: rpc_modules}
  metrics: {prometheus: /debug/metrics/prometheus, ports: {metrics: 6060}}
