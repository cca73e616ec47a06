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
calls:
  eth_getBlockByNumber:
    rpc: eth_getBlockByNumber
    params: [0x$height, true]
    take:
      hash: hash
      lower: number - 1
      miner: miner
      tx: transactions[-1].hash
      index: transactions[-1].transactionIndex
      sender: transactions[-1].from
  eth_getBlockByHash: {rpc: eth_getBlockByHash, params: [$arg.hash, false]}
  eth_getBlockByNumber (genesis): {rpc: eth_getBlockByNumber, params: [earliest, false], about: final}
  eth_getBlockByNumber (pending): {rpc: eth_getBlockByNumber, params: [pending, false], ignore: [transactions]}
  eth_getBlockTransactionCountByNumber: {rpc: eth_getBlockTransactionCountByNumber, params: [0x$height]}
  eth_getBlockTransactionCountByHash: {rpc: eth_getBlockTransactionCountByHash, params: [$arg.hash]}
  eth_getUncleCountByBlockNumber: {rpc: eth_getUncleCountByBlockNumber, params: [0x$height]}
  eth_getUncleCountByBlockHash: {rpc: eth_getUncleCountByBlockHash, params: [$arg.hash]}
  eth_getTransactionByHash: {rpc: eth_getTransactionByHash, params: [$arg.tx]}
  eth_getTransactionByBlockHashAndIndex: {rpc: eth_getTransactionByBlockHashAndIndex, params: [$arg.hash, $arg.index]}
  eth_getTransactionByBlockNumberAndIndex:
    {rpc: eth_getTransactionByBlockNumberAndIndex, params: [0x$height, $arg.index]}
  eth_getTransactionReceipt: {rpc: eth_getTransactionReceipt, params: [$arg.tx]}
  eth_getBlockReceipts: {rpc: eth_getBlockReceipts, params: [0x$height]}
  eth_getLogs (range):
    rpc: eth_getLogs
    params: [{fromBlock: 0x$arg.lower, toBlock: 0x$height}]
    take:
      contract: '[?topics] | [-1].address'
      topic: '[?topics] | [-1].topics[0]'
      logging_tx: '[?topics] | [-1].transactionHash'
  eth_getTransactionReceipt (logs): {rpc: eth_getTransactionReceipt, params: [$arg.logging_tx]}
  eth_getLogs (block): {rpc: eth_getLogs, params: [{blockHash: $arg.hash}]}
  eth_getLogs (filter):
    rpc: eth_getLogs
    params: [{fromBlock: 0x$arg.lower, toBlock: 0x$height, address: $arg.contract, topics: [$arg.topic]}]
  eth_feeHistory: {rpc: eth_feeHistory, params: ['0x3', 0x$height, [10, 50, 90]], about: state}
  eth_getBalance: {rpc: eth_getBalance, params: [$arg.sender, 0x$height], about: state}
  eth_getBalance (block hash): {rpc: eth_getBalance, params: [$arg.miner, {blockHash: $arg.hash}], about: state}
  eth_getTransactionCount: {rpc: eth_getTransactionCount, params: [$arg.sender, 0x$height], about: state}
  eth_getCode: {rpc: eth_getCode, params: [$arg.contract, 0x$height], about: state}
  eth_getStorageAt: {rpc: eth_getStorageAt, params: [$arg.contract, '0x0', 0x$height], about: state}
  eth_getProof: {rpc: eth_getProof, params: [$arg.sender, ['0x0'], 0x$height], about: state}
  # A call without 'to' runs its data, so no contract is needed. This code returns the block's number, time, coinbase,
  # chain ID, gas limit, parent and randomness.
  eth_call (block context):
    rpc: eth_call
    params: [{data: '0x4360005242602052416040524660605245608052600143034060a0524460c05260e06000f3'}, 0x$height]
    about: state
  # This code uses arithmetic, Keccak, a precompile, storage and a log. Its result is the same at every block.
  eth_call:
    rpc: eth_call
    params:
      - gas: '0x40000'
        data: '0x600d60070a6000526020600020602052602060406040600060025afa506001600055600160206000a160606000f3'
      - latest
    about: final
  eth_call (revert): {rpc: eth_call, params: [{data: '0x602a60005260206000fd'}, latest], about: missing}
  eth_call (out of gas): {rpc: eth_call, params: [{gas: '0x10000', data: '0x5b600056'}, latest], about: missing}
  eth_estimateGas: {rpc: eth_estimateGas, params: [{gas: '0x40000', data: '0x6001600055600160206000a1'}], about: final}
  eth_estimateGas (transfer):
    {rpc: eth_estimateGas, params: [{to: '0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'}], about: final}
  eth_createAccessList:
    rpc: eth_createAccessList
    params: [{from: $arg.sender, to: '0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', gas: '0x8000'}, 0x$height]
    about: state
  eth_chainId: {rpc: eth_chainId, about: final}
  net_version: {rpc: net_version, about: final}
  web3_sha3: {rpc: web3_sha3, params: ['0x5e'], about: final}
  eth_getBlockByNumber (missing): {rpc: eth_getBlockByNumber, params: ['0xffffffffff', false], about: missing}
  eth_getBlockByHash (missing):
    rpc: eth_getBlockByHash
    params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', false]
    about: missing
  eth_getTransactionByHash (missing):
    rpc: eth_getTransactionByHash
    params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e']
    about: missing
  eth_getTransactionReceipt (missing):
    rpc: eth_getTransactionReceipt
    params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e']
    about: missing
  eth_getTransactionByBlockNumberAndIndex (missing):
    {rpc: eth_getTransactionByBlockNumberAndIndex, params: ['0x0', '0x0'], about: missing}
  eth_getBlockReceipts (missing): {rpc: eth_getBlockReceipts, params: ['0xffffffffff'], about: missing}
  eth_getLogs (missing):
    rpc: eth_getLogs
    params: [{blockHash: '0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'}]
    about: missing
  eth_getBalance (missing block):
    {rpc: eth_getBalance, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', '0xffffffffff'], about: missing}
  eth_getBalance (unused account):
    {rpc: eth_getBalance, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', latest], about: final}
  eth_getTransactionCount (unused account):
    {rpc: eth_getTransactionCount, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', pending], about: final}
  eth_getCode (unused account):
    {rpc: eth_getCode, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', latest], about: final}
  eth_getStorageAt (unused account):
    {rpc: eth_getStorageAt, params: ['0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', '0x0', latest], about: final}
  eth_blockNumber: {rpc: eth_blockNumber}
  eth_gasPrice: {rpc: eth_gasPrice}
  eth_maxPriorityFeePerGas: {rpc: eth_maxPriorityFeePerGas}
  eth_blobBaseFee: {rpc: eth_blobBaseFee}
  eth_accounts: {rpc: eth_accounts}
  net_listening: {rpc: net_listening, about: final}
  web3_clientVersion: {rpc: web3_clientVersion}
  eth_subscribe newHeads: {rpc: eth_subscribe, params: [newHeads], subscribe: websocket, ports: {ws: 8546}}
