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
