about: >-
  The beacon API of Ethereum consensus clients. Heights are slots. 'finalized' and 'justified' are checkpoints: an epoch
  and the root of its first block. 'offline' is true if the execution client is unreachable. 'version' uses the
  deprecated v1 route, and is unknown on a client that has removed it.
source: https://ethereum.github.io/beacon-APIs/
tried: documented
observe:
  - http: /eth/v1/beacon/headers/head
    ports: {http: 5052}
    facts:
      height: data.header.message.slot
      head: [data.header.message.slot, data.root]
  - http: /eth/v1/beacon/headers/$height
    ports: {http: 5052}
    facts: {head: [data.header.message.slot, data.root]}
  - http: /eth/v1/beacon/states/head/finality_checkpoints
    ports: {http: 5052}
    every: 2s
    facts:
      finalized: [data.finalized.epoch, data.finalized.root]
      justified: [data.current_justified.epoch, data.current_justified.root]
  - http: /eth/v1/node/syncing
    ports: {http: 5052}
    facts:
      synced: {not: data.is_syncing}
      distance: data.sync_distance
      optimistic: data.is_optimistic
      offline: data.el_offline
  - http: /eth/v1/node/peer_count
    ports: {http: 5052}
    every: 2s
    facts: {peers: data.connected}
  - http: /eth/v1/node/version
    ports: {http: 5052}
    every: 5s
    facts: {version: data.version}
  - http: /eth/v1/node/identity
    ports: {http: 5052}
    every: 2s
    id: data.peer_id
  - http: /eth/v1/node/peers?state=connected
    ports: {http: 5052}
    every: 2s
    graphs: {peers: "data[?state == 'connected'].peer_id"}
