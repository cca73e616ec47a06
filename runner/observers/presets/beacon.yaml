about: >-
  The beacon API of Ethereum consensus clients. Heights are slots. 'finalized' and 'justified' are the checkpoints in
  the head's state: an epoch and the root of its first block. 'finalized_slot' is the finalized block of fork choice.
  'synced' is false for an optimistic node. 'offline' is true if the execution client is unreachable. 'version' uses
  the deprecated v1 route, and is unknown on a client that has removed it.
source: https://ethereum.github.io/beacon-APIs/
tried: live
ran_against: Prysm 7.1.6 and Lodestar 1.23.0
protocol: {quorum: at least 2/3, recovery: 12 epochs, blocks: always, volatile_finality: true}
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
# The calls were checked against the specification, but have not run against a real client.
calls:
  /beacon/headers:
    http: /eth/v1/beacon/headers/$height
    take:
      root: data.root
      proposer: data.header.message.proposer_index
      # A client replays blocks to rebuild an old state, which is cheap only on a short chain.
      slot: (to_number(data.header.message.slot) < `2000` && data.header.message.slot) || null
  /beacon/headers (root): {http: /eth/v1/beacon/headers/$arg.root}
  /beacon/blocks: {http: /eth/v2/beacon/blocks/$arg.root}
  /beacon/blocks (slot): {http: /eth/v2/beacon/blocks/$height}
  /beacon/blocks/root: {http: /eth/v1/beacon/blocks/$height/root}
  /beacon/blocks/attestations: {http: /eth/v2/beacon/blocks/$arg.root/attestations}
  /beacon/blinded_blocks: {http: /eth/v1/beacon/blinded_blocks/$arg.root}
  /beacon/blob_sidecars: {http: '/eth/v1/beacon/blob_sidecars/$arg.root?indices=0', about: state}
  /beacon/blobs: {http: /eth/v1/beacon/blobs/$arg.root, about: state}
  /beacon/states/root: {http: /eth/v1/beacon/states/$arg.slot/root, about: state}
  /beacon/states/fork: {http: /eth/v1/beacon/states/$arg.slot/fork, about: state}
  /beacon/states/finality_checkpoints: {http: /eth/v1/beacon/states/$arg.slot/finality_checkpoints, about: state}
  /beacon/states/randao: {http: /eth/v1/beacon/states/$arg.slot/randao, about: state}
  /beacon/states/validators: {http: /eth/v1/beacon/states/$arg.slot/validators/$arg.proposer, about: state}
  /beacon/states/validators (filter):
    http: /eth/v1/beacon/states/$arg.slot/validators
    post: {ids: ['0', '1'], statuses: [active_ongoing]}
    about: state
  /beacon/states/validator_balances:
    {http: '/eth/v1/beacon/states/$arg.slot/validator_balances?id=$arg.proposer', about: state}
  /beacon/states/committees: {http: '/eth/v1/beacon/states/$arg.slot/committees?slot=$arg.slot', about: state}
  /beacon/states/sync_committees: {http: /eth/v1/beacon/states/$arg.slot/sync_committees, about: state}
  /beacon/rewards/blocks: {http: /eth/v1/beacon/rewards/blocks/$arg.slot, about: state}
  /beacon/states/validators (head): {http: /eth/v1/beacon/states/head/validators/0}
  /beacon/light_client/finality_update: {http: /eth/v1/beacon/light_client/finality_update}
  /beacon/pool/voluntary_exits: {http: /eth/v1/beacon/pool/voluntary_exits}
  /beacon/genesis: {http: /eth/v1/beacon/genesis, about: final}
  /config/spec: {http: /eth/v1/config/spec, about: final}
  /config/fork_schedule: {http: /eth/v1/config/fork_schedule, about: final}
  /config/deposit_contract: {http: /eth/v1/config/deposit_contract, about: final}
  /node/peer_count: {http: /eth/v1/node/peer_count}
  /beacon/headers (missing): {http: /eth/v1/beacon/headers/999999999, about: missing}
  /beacon/blocks (missing):
    http: /eth/v2/beacon/blocks/0x5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e
    about: missing
  /beacon/blocks (invalid): {http: /eth/v2/beacon/blocks/invalid, about: missing}
  /beacon/states/validators (missing): {http: /eth/v1/beacon/states/head/validators/999999999, about: missing}
  /events block: {http: '/eth/v1/events?topics=block', subscribe: events, timeout: 25s}
  /events head: {http: '/eth/v1/events?topics=head', subscribe: events, timeout: 25s}
  metrics: {prometheus: /metrics, ports: {metrics: 5054}}
