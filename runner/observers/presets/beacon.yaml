about: >-
  The beacon API of Ethereum consensus clients. Heights are slots. 'finalized' and 'justified' are the checkpoints in
  the head's state: an epoch and the root of its first block. 'finalized_slot' is the finalized block of fork choice.
  'synced' is false for an optimistic node. 'offline' is true if the execution client is unreachable. 'version' uses
  the deprecated v1 route, and is unknown on a client that has removed it.
source: https://ethereum.github.io/beacon-APIs/
tried: live
ran_against: Prysm 7.1.6 and Lodestar 1.23.0
protocol: {quorum: 2/3, recovery: 12 epochs, blocks: always, volatile_finality: true}
observe:
  - http: /eth/v1/beacon/headers/head
    ports: {http: 5052}
    layer: consensus
    units: {height: slot, head: slot}
    facts:
      height: data.header.message.slot
      head: [data.header.message.slot, data.root]
      parent: data.header.message.parent_root
      proposer: data.header.message.proposer_index
  - http: /eth/v1/beacon/headers/$height
    ports: {http: 5052}
    facts: {head: [data.header.message.slot, data.root]}
  - http: /eth/v1/beacon/states/head/finality_checkpoints
    ports: {http: 5052}
    every: 2s
    units: {finalized: epoch, justified: epoch}
    facts:
      finalized: [data.finalized.epoch, data.finalized.root]
      justified: [data.current_justified.epoch, data.current_justified.root]
  # A restarted node may resume from an older head, so checks on finalized blocks read this fact.
  - http: /eth/v1/beacon/headers/finalized
    ports: {http: 5052}
    every: 2s
    units: {finalized_slot: slot}
    facts: {finalized_slot: [data.header.message.slot, data.root]}
  - http: /eth/v1/beacon/headers/$height
    ports: {http: 5052}
    facts: {finalized_slot: [data.header.message.slot, data.root]}
  - http: /eth/v1/node/syncing
    ports: {http: 5052}
    every: 1s
    facts:
      synced: "!(data.is_syncing || (data.is_optimistic || `false`))"
      distance: data.sync_distance
      optimistic: data.is_optimistic
      offline: data.el_offline
  - http: /eth/v1/node/version
    ports: {http: 5052}
    every: 5s
    facts: {version: data.version}
  # Prysm fails this route without discovery. Peers are then matched by their addresses.
  - http: /eth/v1/node/identity
    ports: {http: 5052}
    every: 5s
    id: data.peer_id
  - http: /eth/v1/node/peers?state=connected
    ports: {http: 5052}
    every: 2s
    facts: {peers: "length(data[?state == 'connected'])"}
    # The address may already end in the peer's ID.
    graphs:
      peers: >-
        data[?state == 'connected'].[(contains(last_seen_p2p_address || '', '/p2p/') && last_seen_p2p_address)
        || join('/p2p/', [last_seen_p2p_address || '', peer_id])][]
