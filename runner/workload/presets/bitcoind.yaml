about: >-
  Sends transactions from each node's wallet, with the key as data, to Bitcoin Core or nodes with the same RPC. Requires
  authentication: 'send: {use: bitcoind, login: {file: $data/regtest/.cookie}}'. Transactions are read back from blocks
  at least six below the head. Give each wallet many coins: a node refuses chains of over 25 unconfirmed transactions.
source: https://developer.bitcoin.org/reference/rpc
tried: live
ran_against: Litecoin Core 0.21.2.1, but not Bitcoin Core
# Without 'lock_unspents', two concurrent requests may spend the same coin, and the wallet acknowledges both.
send: {rpc: send, params: {outputs: [{data: $key_hex}], options: {lock_unspents: true}}, ports: {rpc: 8332}, ok: result.complete == true}
find: {rpc: getblock, params: [$hash, 0], hash: getblockhash, ports: {rpc: 8332}, coded: hex, behind: 6, value: $key}
