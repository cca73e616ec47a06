about: >-
  Sends transactions from each node's unlocked account to itself, with the key as data. A set-up step must save the
  account's address as '$account'. Transactions are read back from blocks at least six below the head.
  go-ethereum 1.15 removed '--unlock', so newer versions need the preset 'evm'.
source: https://ethereum.github.io/execution-apis, https://geth.ethereum.org/docs/interacting-with-geth/rpc
tried: live
ran_against: go-ethereum 1.13.15
send: {rpc: eth_sendTransaction, params: [{from: $account, to: $account, data: 0x$key_hex}], ports: {http: 8545}, ok: result != null}
find: {rpc: eth_getBlockByNumber, params: [0x$height, true], ports: {http: 8545}, coded: hex, behind: 6, value: $key}
