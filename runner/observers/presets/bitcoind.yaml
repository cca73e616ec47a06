about: >-
  Bitcoin Core and nodes with the same RPC, such as Litecoin. Requires authentication: 'observe: {use: bitcoind, login:
  {file: $data/regtest/.cookie}}'. 'forks' counts the chain tips that a node knows besides its active chain.
source: https://developer.bitcoin.org/reference/rpc/
tried: live
ran_against: Litecoin Core 0.21.2.1, but not Bitcoin Core
observe:
  - rpc: getblockchaininfo
    ports: {rpc: 8332}
    facts:
      height: blocks
      headers: headers
      head: [blocks, bestblockhash]
      synced: "!(initialblockdownload || `false`)"  # btcd omits the field
    random: [height, headers, head]
  - rpc: getblockhash
    params: [$height]
    ports: {rpc: 8332}
    facts: {head: [$height, .]}
  - rpc: getchaintips
    ports: {rpc: 8332}
    every: 2s
    facts: {forks: "length([?status != 'active'])"}
  - rpc: getconnectioncount
    ports: {rpc: 8332}
    facts: {peers: .}
  # Peers have no IDs, so they are matched by IP address. Version 0 means that the handshake is incomplete.
  - rpc: getpeerinfo
    ports: {rpc: 8332}
    every: 1s
    graphs: {peers: "[?version > `0`].addr"}
calls:
  getblockhash: {rpc: getblockhash, params: [$height], take: {hash: .}}
  getblock:
    rpc: getblock
    params: [$arg.hash, 1]
    ignore: [confirmations, nextblockhash]
    # A recent coinbase cannot be spent yet.
    take: {tx: 'tx[-1]', coinbase: '(confirmations < `50` && tx[0]) || null'}
  getblock (raw): {rpc: getblock, params: [$arg.hash, 0]}
  getblock (transactions):
    rpc: getblock
    params: [$arg.hash, 2]
    ignore: [confirmations, nextblockhash, rawtx.*.confirmations]
    take: {raw: '(rawtx || tx)[-1].hex'}  # btcd has 'rawtx'
  getblockheader: {rpc: getblockheader, params: [$arg.hash, true], ignore: [confirmations, nextblockhash]}
  getblockheader (raw): {rpc: getblockheader, params: [$arg.hash, false]}
  getblockstats: {rpc: getblockstats, params: [$height]}
  getblockfilter: {rpc: getblockfilter, params: [$arg.hash]}
  getchaintxstats: {rpc: getchaintxstats, params: [1, $arg.hash]}
  getnetworkhashps: {rpc: getnetworkhashps, params: [3, $height]}
  getrawtransaction: {rpc: getrawtransaction, params: [$arg.tx, 1], ignore: [confirmations]}  # needs an index
  getrawtransaction (in block): {rpc: getrawtransaction, params: [$arg.tx, 1, $arg.hash], ignore: [confirmations]}
  decoderawtransaction: {rpc: decoderawtransaction, params: [$arg.raw]}
  decodescript:
    {rpc: decodescript, params: [76a9145e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e88ac], about: final, take: {address: p2sh}}
  validateaddress: {rpc: validateaddress, params: [$arg.address]}
  createrawtransaction: {rpc: createrawtransaction, params: [[{txid: $arg.tx, vout: 0}], {}]}
  gettxout: {rpc: gettxout, params: [$arg.coinbase, 0], ignore: [bestblock, confirmations], about: state}
  gettxoutproof: {rpc: gettxoutproof, params: [[$arg.tx], $arg.hash], take: {proof: .}}
  verifytxoutproof: {rpc: verifytxoutproof, params: [$arg.proof]}
  getblockhash (missing): {rpc: getblockhash, params: [999999999], about: missing}
  getblock (missing):
    rpc: getblock
    params: ['5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e']
    about: missing
  getblockheader (missing):
    {rpc: getblockheader, params: ['5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'], about: missing}
  getrawtransaction (missing):
    rpc: getrawtransaction
    params: ['5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e']
    about: missing
  gettxout (missing):
    {rpc: gettxout, params: ['5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e', 0], about: missing}
  getmempoolentry (missing):
    {rpc: getmempoolentry, params: ['5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'], about: missing}
  validateaddress (invalid): {rpc: validateaddress, params: [invalid], about: missing}
  getblockcount: {rpc: getblockcount}
  getbestblockhash: {rpc: getbestblockhash}
  getdifficulty: {rpc: getdifficulty}
  getmempoolinfo: {rpc: getmempoolinfo}
  # Some fields exist only once a node has built a block, or has seen enough fees.
  getmininginfo: {rpc: getmininginfo, ignore: [currentblockweight, currentblockmwebweight, currentblocktx]}
  estimatesmartfee: {rpc: estimatesmartfee, params: [6], ignore: [feerate, errors]}
  getnetworkinfo: {rpc: getnetworkinfo}
  getnettotals: {rpc: getnettotals}
  uptime: {rpc: uptime}
  # Only btcd has these.
  getinfo: {rpc: getinfo}
  getbestblock: {rpc: getbestblock}
  getcfilter: {rpc: getcfilter, params: [$arg.hash, 0]}
  notifyblocks: {rpc: notifyblocks, http: /ws, subscribe: websocket}
