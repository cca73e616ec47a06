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
      synced: {not: initialblockdownload}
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
