about: >-
  go-spacemesh 1.7, through its JSON gateway (api.grpc-json-listener). 'height' is the last applied layer, and 'layer'
  is the current layer by the node's clock. 'verified' is a layer with its cumulative state hash; Spacemesh may still
  replace verified layers after a partition.
source: https://docs.spacemesh.io and the definitions in https://github.com/spacemeshos/api (spacemesh.v2alpha1)
tried: recorded
observe:
  - http: /spacemesh.v2alpha1.NodeService/Status
    post: {}
    ports: {json: 9094}
    facts:
      height: appliedLayer
      layer: currentLayer
      synced: status == 'SYNC_STATUS_SYNCED'
      # Protobuf JSON omits zero values.
      peers: status && (connectedPeers || '0')
  - http: /spacemesh.v2alpha1.LayerService/List
    post: {limit: 50, sortOrder: DESC}
    every: 1s
    ports: {json: 9094}
    facts:
      verified: {each: "layers[?status == 'LAYER_STATUS_VERIFIED' && cumulativeStateHash]", point: [number, cumulativeStateHash]}
