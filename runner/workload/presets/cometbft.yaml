about: Writes key-value pairs to CometBFT's example application (kvstore). A write is acknowledged once it is in a block.
source: https://docs.cometbft.com/v0.38/rpc
tried: live
send:
  http: '/broadcast_tx_commit?tx="$key=$number"'
  ports: {rpc: 26657}
  ok: result.height > 0
  errors: [result.check_tx.code, result.tx_result.code, result.deliver_tx.code]
find: {http: /block?height=$height, ports: {rpc: 26657}, coded: base64, value: $key=$number}
