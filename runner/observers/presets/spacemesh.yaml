about: >-
  go-spacemesh 1.7, through its JSON gateway (api.grpc-json-listener). 'height' is the last applied layer, and 'layer'
  is the current layer by the node's clock. 'head' has the consensus hash and 'state' the state
  hash, both in hexadecimal; neither is final. Until the first real layer, 'synced' is false and there is no 'height'.
source: https://docs.spacemesh.io and the definitions in https://github.com/spacemeshos/api (spacemesh.v2alpha1)
tried: live
ran_against: go-spacemesh 1.7.6
protocol:
  recovery: 8 epochs
  blocks: always
  waive:
    - {check: no_conflict, reason: Spacemesh may revert layers}
    - {check: never_back, reason: Spacemesh may revert layers}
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
