about: Validators and full nodes of CometBFT, of chains built on it (Cosmos SDK), and of Tendermint 0.34.
source: https://docs.cometbft.com/v0.38/rpc
tried: live
ran_against: CometBFT 0.38.9 and 0.38.26
protocol:
  quorum: 2/3
  recovery: 60s
  # The Cosmos SDK reports its planned halts in the same way.
  fatal: CONSENSUS FAILURE(?!.*(UPGRADE .* NEEDED|halt per configuration))
observe:
  # Committed blocks are final, so the head is the latest finalized block.
  - http: /status
    ports: {rpc: 26657}
    id: result.node_info.id
    facts:
      height: result.sync_info.latest_block_height
      head: [result.sync_info.latest_block_height, result.sync_info.latest_block_hash]
      block_age: result.sync_info.latest_block_time
      synced: {not: result.sync_info.catching_up}
      id: result.node_info.id
      version: result.node_info.version
      address: result.validator_info.address
      power: result.validator_info.voting_power
  # Fetch the last 20 headers at once, so that no block is missed between two polls.
  - http: /blockchain
    ports: {rpc: 26657}
    every: 1s
    facts:
      finalized: {each: result.block_metas, point: [header.height, block_id.hash]}
      block_proposer: result.block_metas.0.header.proposer_address
  # Older blocks, for 'prefix_intact', 'reorg_depth' and the final audit.
  - http: /blockchain?minHeight=$height&maxHeight=$height
    ports: {rpc: 26657}
    facts:
      finalized: [result.block_metas.0.header.height, result.block_metas.0.block_id.hash]
      head: [result.block_metas.0.header.height, result.block_metas.0.block_id.hash]
  - http: /net_info
    ports: {rpc: 26657}
    every: 1s
    facts: {peers: result.n_peers}
    graphs: {peers: "result.peers[].node_info.id"}
  # The current proposer; 'kill: {where: proposes}' targets it.
  - http: /consensus_state
    ports: {rpc: 26657}
    facts: {proposer: result.round_state.proposer.address}
  - facts: {proposes: proposer == address}
