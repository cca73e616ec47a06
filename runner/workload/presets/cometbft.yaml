about: >-
  Writes key-value pairs to CometBFT's example application (kvstore). A write is acknowledged once it is in a block with
  result code 0. A pending write holds one of a node's 100 subscriptions for up to 10 s: above 10 writes per second and
  node, raise 'rpc.max_subscription_clients'.
source: https://docs.cometbft.com/v0.38/rpc
tried: live
ran_against: CometBFT 0.38.26
send:
  http: '/broadcast_tx_commit?tx="$key=$number"'
  ports: {rpc: 26657}
  ok: result.height > 0
  errors: [result.check_tx.code, result.tx_result.code, result.deliver_tx.code]
find: {http: /block?height=$height, ports: {rpc: 26657}, coded: base64, value: $key=$number}
