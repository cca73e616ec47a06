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
