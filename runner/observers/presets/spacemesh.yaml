about: >-
  go-spacemesh 1.7, through its JSON gateway (api.grpc-json-listener). 'height' is the last applied layer, and 'layer'
  is the current layer by the node's clock. 'head' has the consensus hash and 'state' the state
  hash, both in hexadecimal; neither is final. Until the first real layer, 'synced' is false and there is no 'height'.
source: https://docs.spacemesh.io and the definitions in https://github.com/spacemeshos/api (spacemesh.v2alpha1)
tried: live
ran_against: go-spacemesh 1.7.4 and 1.7.6
protocol:
  recovery: 8 epochs
  blocks: always
  waive:
    - {check: no_conflict, reason: Spacemesh may revert layers}
    - {check: never_back, reason: Spacemesh may revert layers}
  skip: {large-values: a Spacemesh transaction carries no data}
observe:
  - http: /spacemesh.v2alpha1.NodeService/Status
    post: {}
    ports: {json: 9094}
    facts:
      applied: appliedLayer
      reports_synced: status == 'SYNC_STATUS_SYNCED'
      # Protobuf JSON omits zero values.
      layer: status && (currentLayer || '0')
      peers: status && (connectedPeers || '0')
  - http: /spacemesh.v2alpha1.LayerService/List
    post: {limit: 50, sortOrder: DESC}
    every: 1s
    ports: {json: 9094}
    facts:
      # The genesis layer has the placeholder hash rxNJ…. The status VERIFIED is ignored: see spacemesh-metrics.
      started: "layers && !starts_with((layers[?cumulativeStateHash] | [0].cumulativeStateHash) || '', 'rxNJufX5oaag')"
      head:
        each: "layers[?cumulativeStateHash && !starts_with(cumulativeStateHash, 'rxNJufX5oaag')]"
        point: [number, base64_to_hex(cumulativeStateHash)]
      state: {each: "layers[?stateHash]", point: [number, base64_to_hex(stateHash)]}
  - facts:
      height: (started == `true` && applied) || null
      synced: started == `true` && reports_synced
# A layer may be reverted, so only objects that are named by their ID are compared by value.
calls:
  NetworkService/Info:
    http: /spacemesh.v2alpha1.NetworkService/Info
    post: {}
    about: final
  LayerService/List (range):
    http: /spacemesh.v2alpha1.LayerService/List
    post: {startLayer: $height, endLayer: $height, limit: 5}
    about: node
  RewardService/List:
    http: /spacemesh.v2alpha1.RewardService/List
    post: {startLayer: $height, endLayer: $height, limit: 5}
    about: node
    take: {coinbase: 'rewards[0].coinbase', smesher: 'rewards[0].smesher'}
  RewardService/List (coinbase):
    http: /spacemesh.v2alpha1.RewardService/List
    post: {coinbase: $arg.coinbase, limit: 2, offset: 1, sortOrder: DESC}
    about: node
  AccountService/List:
    http: /spacemesh.v2alpha1.AccountService/List
    post: {addresses: [$arg.coinbase], limit: 1}
    about: node
  ActivationService/List (smesher):
    http: /spacemesh.v2alpha1.ActivationService/List
    post: {smesherId: [$arg.smesher], limit: 1}
    about: node
    take: {activation: 'activations[0].id'}
  ActivationService/List:
    http: /spacemesh.v2alpha1.ActivationService/List
    post: {id: [$arg.activation], limit: 1}
  TransactionService/List (layer):
    http: /spacemesh.v2alpha1.TransactionService/List
    post: {startLayer: $height, endLayer: $height, limit: 1, includeResult: true}
    about: node
    take: {tx: 'transactions[0].tx.id', raw: 'transactions[0].tx.raw'}
  TransactionService/List:
    http: /spacemesh.v2alpha1.TransactionService/List
    post: {txid: [$arg.tx], limit: 1}
  TransactionService/ParseTransaction:
    http: /spacemesh.v2alpha1.TransactionService/ParseTransaction
    post: {transaction: $arg.raw}
  TransactionService/EstimateGas:
    http: /spacemesh.v2alpha1.TransactionService/EstimateGas
    post: {transaction: $arg.raw}
  MalfeasanceService/List:
    http: /spacemesh.v2alpha1.MalfeasanceService/List
    post: {limit: 1}
  LayerService/List (missing):
    http: /spacemesh.v2alpha1.LayerService/List
    post: {startLayer: 999999999, endLayer: 999999999, limit: 1}
    about: missing
  LayerService/List (no limit):
    http: /spacemesh.v2alpha1.LayerService/List
    post: {}
    about: missing
  TransactionService/List (missing):
    http: /spacemesh.v2alpha1.TransactionService/List
    post: {txid: [Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl4=], limit: 1}
    about: missing
  v1/node/status: {http: /v1/node/status, post: {}}
  v1/node/version: {http: /v1/node/version, post: {}}
  v1/mesh/genesisid: {http: /v1/mesh/genesisid, post: {}, about: final}
  v1/globalstate/globalstatehash: {http: /v1/globalstate/globalstatehash, post: {}}
  metrics: {prometheus: /metrics, ports: {metrics: 1010}}
