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
calls:
  /block:
    http: /block?height=$height
    take:
      hash: result.block_id.hash
      parent: result.block.last_commit.height
      lower: result.block.header.height - 3
      tx: upper(sha256(base64_to_hex(result.block.data.txs[-1])))
  /block_by_hash: {http: '/block_by_hash?hash=0x$arg.hash'}
  /header: {http: '/header?height=$height'}
  /header_by_hash: {http: '/header_by_hash?hash=0x$arg.hash'}
  /block_results: {http: '/block_results?height=$height'}
  # For the newest block, each node returns the signatures that it happened to collect.
  /commit: {http: '/commit?height=$arg.parent'}
  /validators: {http: '/validators?height=$height'}
  /validators (page): {http: '/validators?height=$height&page=2&per_page=1'}
  /consensus_params: {http: '/consensus_params?height=$height'}
  /blockchain (range):
    http: /blockchain?minHeight=$arg.lower&maxHeight=$height
    ignore: [result.last_height]
    # A search over a range scans the whole index, so it is sent only to a short chain.
    take: {from: '(to_number(result.last_height) < `20000` && result.block_metas[-1].header.height) || null'}
  /genesis: {http: /genesis, about: final}
  /tx: {http: '/tx?hash=0x$arg.tx', take: {tx_height: result.height}}
  /tx (proof): {http: '/tx?hash=0x$arg.tx&prove=true'}
  /tx_search (hash): {http: '/tx_search?query="tx.hash=%27$arg.tx%27"'}
  /tx_search (height): {http: '/tx_search?query="tx.height=$height"&prove=true&per_page=5&order_by="asc"'}
  /tx_search (event): {http: '/tx_search?query="app.key=%27$key%27"'}
  # These end at a block with a transaction, so that no result is empty by chance.
  /tx_search (range):
    http: /tx_search?query="tx.height%3E=$arg.from%20AND%20tx.height%3C=$arg.tx_height"&order_by="desc"
  /tx_search (page):
    http: /tx_search?query="tx.height%3E$arg.from%20AND%20tx.height%3C=$arg.tx_height"&page=2&per_page=1&order_by="asc"
  /block_search (height): {http: '/block_search?query="block.height=$height"'}
  /block_search (range):
    http: /block_search?query="block.height%3E$arg.from%20AND%20block.height%3C=$height"&per_page=2&order_by="desc"
  /abci_query (key): {http: '/abci_query?data="$key"', ignore: [result.response.height, result.response.log]}
  /abci_query (missing):
    http: /abci_query?data="seatrial-missing"
    about: final
    ignore: [result.response.height, result.response.log]
  /block (missing): {http: '/block?height=999999999999', about: missing}
  /block_results (missing): {http: '/block_results?height=999999999999', about: missing}
  /block_by_hash (missing): {http: '/block_by_hash?hash=0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', about: missing}
  /tx (missing): {http: '/tx?hash=0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', about: missing}
  /tx_search (missing): {http: '/tx_search?query="tx.height=999999999999"', about: missing}
  /validators (missing page): {http: '/validators?page=99999', about: missing}
  /block (latest): {http: /block, ignore: [result.block.data.txs, result.block.evidence.evidence]}
  /abci_info: {http: /abci_info}
  /health: {http: /health}
  /num_unconfirmed_txs: {http: /num_unconfirmed_txs}
  /unconfirmed_txs: {http: '/unconfirmed_txs?limit=1'}
  # The keys of 'events', and the fields of a result, depend on the transactions.
  subscribe NewBlock:
    rpc: subscribe
    params: {query: tm.event='NewBlock'}
    http: /websocket
    subscribe: websocket
    ignore: [result.events.*, result.data.value.result_finalize_block.*, result.data.value.result_end_block.*]
  subscribe Tx:
    rpc: subscribe
    params: {query: tm.event='Tx' AND tx.height>$arg.tx_height}
    http: /websocket
    subscribe: websocket
    ignore: [result.events.*, result.data.value.TxResult.index, result.data.value.TxResult.result.*]
  metrics: {prometheus: /metrics, ports: {metrics: 26660}}

  # The Cosmos SDK. Any other application leaves 'sdk_height' null, which skips the calls below.
  cosmos app/version:
    http: /abci_query?path="/app/version"&height=$height
    about: node
    take: {sdk_height: "(result.response.codespace == 'sdk' && result.response.height) || null"}
  # These need only the RPC port. 'data' is protobuf: '…021805' asks for five items, and the response that names
  # account 0 is also a valid request about that account.
  cosmos auth AccountAddressByID:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.auth.v1beta1.Query/AccountAddressByID"
    about: state
    ignore: [result.response.log]
    take: {account: base64_to_hex(result.response.value)}
  cosmos auth Account:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.auth.v1beta1.Query/Account"&data=0x$arg.account
    about: state
    ignore: [result.response.log]
  cosmos bank AllBalances:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.bank.v1beta1.Query/AllBalances"&data=0x$arg.account
    about: state
    ignore: [result.response.log]
  cosmos bank TotalSupply:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.bank.v1beta1.Query/TotalSupply"&data=0x0a021805
    about: state
    ignore: [result.response.log]
  cosmos staking Validators:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.staking.v1beta1.Query/Validators"&data=0x12021805
    about: state
    ignore: [result.response.log]
  cosmos staking DelegatorDelegations:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.staking.v1beta1.Query/DelegatorDelegations"&data=0x$arg.account
    about: state
    ignore: [result.response.log]
  cosmos staking Params:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.staking.v1beta1.Query/Params"
    about: state
    ignore: [result.response.log]
  cosmos distribution DelegationTotalRewards:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.distribution.v1beta1.Query/DelegationTotalRewards"&data=0x$arg.account
    about: state
    ignore: [result.response.log]
  cosmos gov Proposals:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.gov.v1.Query/Proposals"&data=0x22021805
    about: state
    ignore: [result.response.log]
  cosmos upgrade CurrentPlan:
    http: /abci_query?height=$arg.sdk_height&path="/cosmos.upgrade.v1beta1.Query/CurrentPlan"
    about: state
    ignore: [result.response.log]
  cosmos ibc ClientStates:
    http: /abci_query?height=$arg.sdk_height&path="/ibc.core.client.v1.Query/ClientStates"&data=0x0a021805
    about: state
    ignore: [result.response.log]
  cosmos ibc Channels:
    http: /abci_query?height=$arg.sdk_height&path="/ibc.core.channel.v1.Query/Channels"&data=0x0a021805
    about: state
    ignore: [result.response.log]
  cosmos store (proof):
    http: /abci_query?height=$arg.sdk_height&path="/store/staking/key"&data=0x12&prove=true
    about: state
    ignore: [result.response.log]
  cosmos store (proof of absence):
    http: /abci_query?height=$arg.sdk_height&path="/store/bank/key"&data=0xff&prove=true
    about: state
    ignore: [result.response.log]
  # The REST API, if it is enabled.
  cosmos REST block:
    http: /cosmos/base/tendermint/v1beta1/blocks/$arg.sdk_height
    ports: {api: 1317}
    take: {rest_height: block.header.height}
  cosmos REST validatorsets:
    http: /cosmos/base/tendermint/v1beta1/validatorsets/$arg.rest_height
    ports: {api: 1317}
  cosmos REST node_info:
    http: /cosmos/base/tendermint/v1beta1/node_info
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: node
  cosmos REST tx:
    http: /cosmos/tx/v1beta1/txs/$arg.tx
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: final
  cosmos REST txs (search):
    http: /cosmos/tx/v1beta1/txs?query=tx.height%3D$arg.rest_height&limit=5
    ports: {api: 1317}
  cosmos REST tx (missing):
    http: /cosmos/tx/v1beta1/txs/5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E5E
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: missing
  cosmos REST address_by_id:
    http: /cosmos/auth/v1beta1/address_by_id/0
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
    take: {address: account_address}
  cosmos REST account:
    http: /cosmos/auth/v1beta1/accounts/$arg.address
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST balances:
    http: /cosmos/bank/v1beta1/balances/$arg.address
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST supply:
    http: /cosmos/bank/v1beta1/supply?pagination.limit=5
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST validators:
    http: /cosmos/staking/v1beta1/validators?pagination.limit=2&pagination.reverse=true&pagination.count_total=true
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST delegations:
    http: /cosmos/staking/v1beta1/delegations/$arg.address
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST proposals:
    http: /cosmos/gov/v1/proposals?pagination.limit=2
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: state
  cosmos REST proposal (missing):
    http: /cosmos/gov/v1/proposals/999999999
    ports: {api: 1317}
    headers: {x-cosmos-block-height: $arg.rest_height}
    about: missing
