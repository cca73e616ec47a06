about: >-
  The blocks of any EVM chain. Use it instead of 'geth' for nodes whose peers and sync state are not in
  Ethereum's JSON-RPC, such as Avalanche's. 'finalized' is unknown on a chain without finality.
source: https://ethereum.github.io/execution-apis
tried: live
ran_against: the C-Chain of avalanchego 1.13.5
protocol: {optional: finalized}
observe:
  - rpc: eth_getBlockByNumber
    params: [latest, false]
    ports: {http: 8545}
    layer: execution
    units: {height: block, head: block}
    facts: {height: number, head: [number, hash], block_age: timestamp}
  - {rpc: eth_getBlockByNumber, params: [0x$height, false], ports: {http: 8545}, facts: {head: [number, hash]}}
  - rpc: eth_getBlockByNumber
    params: [finalized, false]
    ports: {http: 8545}
    units: {finalized: block}
    facts: {finalized: [number, hash]}
  - {rpc: eth_getBlockByNumber, params: [0x$height, false], ports: {http: 8545}, facts: {finalized: [number, hash]}}
