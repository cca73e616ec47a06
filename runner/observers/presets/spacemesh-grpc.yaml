about: >-
  go-spacemesh 1.7, through gRPC, for nodes without a JSON gateway. It has the facts of the 'spacemesh' preset, and
  reads the graph 'peers' from the private listener.
source: https://docs.spacemesh.io and the definitions in https://github.com/spacemeshos/api (spacemesh.v2alpha1 and v1)
tried: live
ran_against: go-spacemesh 1.7.6
protocol:
  recovery: 8 epochs
  blocks: always
  waive:
    - {check: no_conflict, reason: Spacemesh may revert layers}
    - {check: never_back, reason: Spacemesh may revert layers}
  skip: {large-values: a Spacemesh transaction carries no data}
observe:
  # A node that is short of CPU takes about 1.5 times as long over gRPC as over JSON, whichever client calls it.
  - grpc: spacemesh.v2alpha1.NodeService/Status
    timeout: 3s
    ports: {public: 9092}
    facts:
      applied: applied_layer
      reports_synced: status == 'SYNC_STATUS_SYNCED'
      layer: current_layer
      peers: connected_peers
  - grpc: spacemesh.v2alpha1.LayerService/List
    timeout: 3s
    params: {limit: 50, sort_order: DESC}
    every: 1s
    ports: {public: 9092}
    facts:
      # The genesis layer has the placeholder hash rxNJ…. The status VERIFIED is ignored: see spacemesh-metrics.
      started: "layers && !starts_with((layers[?cumulative_state_hash] | [0].cumulative_state_hash) || '', 'rxNJufX5oaag')"
      head:
        each: "layers[?cumulative_state_hash && !starts_with(cumulative_state_hash, 'rxNJufX5oaag')]"
        point: [number, base64_to_hex(cumulative_state_hash)]
      state: {each: "layers[?state_hash]", point: [number, base64_to_hex(state_hash)]}
  - grpc: spacemesh.v1.AdminService/PeerInfoStream
    timeout: 3s
    every: 1s
    ports: {private: 9093}
    graphs: {peers: "[].connections[].address"}
  - facts:
      height: (started == `true` && applied) || null
      synced: started == `true` && reports_synced
# The calls were checked against the API's definitions and recorded responses, but have not run against a real node.
# A layer may be reverted, so only objects that are named by their ID are compared by value.
calls:
  NetworkService/Info:
    grpc: spacemesh.v2alpha1.NetworkService/Info
    about: final
  LayerService/List (range):
    grpc: spacemesh.v2alpha1.LayerService/List
    params: {start_layer: $height, end_layer: $height, limit: 5}
    about: node
  RewardService/List:
    grpc: spacemesh.v2alpha1.RewardService/List
    params: {start_layer: $height, end_layer: $height, limit: 5}
    about: node
    take: {coinbase: 'rewards[0].coinbase', smesher: 'rewards[0].smesher'}
  RewardService/List (coinbase):
    grpc: spacemesh.v2alpha1.RewardService/List
    params: {coinbase: $arg.coinbase, limit: 2, offset: 1, sort_order: DESC}
    about: node
  AccountService/List:
    grpc: spacemesh.v2alpha1.AccountService/List
    params: {addresses: [$arg.coinbase], limit: 1}
    about: node
  ActivationService/List (smesher):
    grpc: spacemesh.v2alpha1.ActivationService/List
    params: {smesher_id: [$arg.smesher], limit: 1}
    about: node
    take: {activation: 'activations[0].id'}
  ActivationService/List:
    grpc: spacemesh.v2alpha1.ActivationService/List
    params: {id: [$arg.activation], limit: 1}
  TransactionService/List (layer):
    grpc: spacemesh.v2alpha1.TransactionService/List
    params: {start_layer: $height, end_layer: $height, limit: 1, include_result: true}
    about: node
    take: {tx: 'transactions[0].tx.id', raw: 'transactions[0].tx.raw'}
  TransactionService/List:
    grpc: spacemesh.v2alpha1.TransactionService/List
    params: {txid: [$arg.tx], limit: 1}
  TransactionService/ParseTransaction:
    grpc: spacemesh.v2alpha1.TransactionService/ParseTransaction
    params: {transaction: $arg.raw}
  TransactionService/EstimateGas:
    grpc: spacemesh.v2alpha1.TransactionService/EstimateGas
    params: {transaction: $arg.raw}
  MalfeasanceService/List:
    grpc: spacemesh.v2alpha1.MalfeasanceService/List
    params: {limit: 1}
  LayerService/List (missing):
    grpc: spacemesh.v2alpha1.LayerService/List
    params: {start_layer: 999999999, end_layer: 999999999, limit: 1}
    about: missing
  LayerService/List (no limit):
    grpc: spacemesh.v2alpha1.LayerService/List
    about: missing
  TransactionService/List (missing):
    grpc: spacemesh.v2alpha1.TransactionService/List
    params: {txid: [Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl4=], limit: 1}
    about: missing
  LayerStreamService/Stream:
    grpc: spacemesh.v2alpha1.LayerStreamService/Stream
    params: {start_layer: $height, watch: true}
    messages: 1
    ports: {private: 9093}
    about: node
  metrics: {prometheus: /metrics, ports: {metrics: 1010}}
