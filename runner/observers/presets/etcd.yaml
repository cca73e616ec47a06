about: >-
  etcd 3.4 or newer. 'leader' is true if the member is the leader. 'leader_id' is the leader that the member follows,
  and is unknown if it has none. 'height' is the store's revision, which increases with each write. With authentication
  enabled, etcd 3.6 refuses the status request without credentials.
source: https://etcd.io/docs/v3.4/dev-guide/api_reference_v3/ (StatusResponse), https://etcd.io/docs/v3.4/metrics/
tried: live
ran_against: etcd 3.4.23, 3.5.4, 3.5.16 and 3.5.30
protocol:
  quorum: 1/2
  recovery: 30s
  durable_height: true
  blocks: on_demand
  skip: {resync: a wiped etcd member must be removed and added again}
observe:
  - http: /v3/maintenance/status
    post: {}
    ports: {client: 2379}
    facts:
      id: header.member_id
      # Protobuf JSON omits zero values: a member that knows no leader sends no 'leader'.
      leader: (leader || '0') == header.member_id
      leader_id: leader
      has_leader: header.member_id && (((leader || '0') != '0' && `1`) || `0`)
      learner: (isLearner || `false`) == (header.member_id != '')  # unknown in an error response
      height: header.revision
      applied: raftAppliedIndex
      term: raftTerm
# Values are read only from the workload's keys, because other keys may hold secrets. 'AA==' is the lowest key, and as
# 'range_end' the highest. A header has the current revision and term; the call 'get' compares its fields.
calls:
  range (all keys):
    http: /v3/kv/range
    post: {key: AA==, range_end: AA==, revision: $height, limit: 12, keys_only: true}
    about: state
    ignore: [header]
    # Sorts and filters load a whole range, so the next calls stay within these few keys.
    take: {first: 'kvs[0].key', last: 'kvs[-1].key', middle: 'kvs[1].mod_revision'}
  range (serializable):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, keys_only: true, serializable: true}
    about: state
    ignore: [header]
  range (limit):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, keys_only: true, limit: 2}
    about: state
    ignore: [header]
  range (count):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, count_only: true}
    about: state
    ignore: [header]
  range (descending):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, keys_only: true, sort_order: DESCEND, limit: 3}
    about: state
    ignore: [header]
  range (by modification):
    http: /v3/kv/range
    post:
      {key: $arg.first, range_end: $arg.last, revision: $height,
       keys_only: true, sort_target: MOD, sort_order: DESCEND, limit: 3}
    about: state
    ignore: [header]
  range (by creation):
    http: /v3/kv/range
    post:
      {key: $arg.first, range_end: $arg.last, revision: $height,
       keys_only: true, sort_target: CREATE, sort_order: ASCEND}
    about: state
    ignore: [header]
  range (by value):
    http: /v3/kv/range
    post:
      {key: $arg.first, range_end: $arg.last, revision: $height,
       keys_only: true, sort_target: VALUE, sort_order: DESCEND}
    about: state
    ignore: [header]
  range (minimum revision):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, keys_only: true, min_mod_revision: $arg.middle}
    about: state
    ignore: [header]
  range (maximum revision):
    http: /v3/kv/range
    post: {key: $arg.first, range_end: $arg.last, revision: $height, keys_only: true, max_mod_revision: $arg.middle}
    about: state
    ignore: [header]
  range (creation revision):
    http: /v3/kv/range
    post:
      {key: $arg.first, range_end: $arg.last, revision: $height,
       keys_only: true, min_create_revision: $arg.middle, max_create_revision: $arg.middle}
    about: state
    ignore: [header]
  get:
    http: /v3/kv/range
    post: {key: $key_base64}
    about: node
    # Only a key that was written once has the same history in every round.
    take:
      written: kvs[?version == '1'].mod_revision | [0]
      value: kvs[?version == '1'].value | [0]
      before: kvs.0.create_revision - 1
  get (revision):
    http: /v3/kv/range
    post: {key: $key_base64, revision: $arg.written}
    about: state
    ignore: [header]
  get (before the write):
    http: /v3/kv/range
    post: {key: $key_base64, revision: $arg.before}
    about: state
    ignore: [header]
  txn (success):
    http: /v3/kv/txn
    post:
      compare:
        - {key: $key_base64, target: VALUE, result: EQUAL, value: $arg.value}
        - {key: $key_base64, target: MOD, result: EQUAL, mod_revision: $arg.written}
        - {key: $key_base64, target: CREATE, result: GREATER, create_revision: $arg.before}
        - {key: $key_base64, target: VERSION, result: LESS, version: 2}
        - {key: $key_base64, target: VERSION, result: NOT_EQUAL, version: 0}
      success: [{request_range: {key: $key_base64}}, {request_range: {key: $key_base64, count_only: true}}]
    about: final
    ignore: [header, responses.*.response_range.header]
  txn (not greater):
    http: /v3/kv/txn
    post:
      compare: [{key: c2VhdHJpYWwtbWlzc2luZw==, target: VERSION, result: GREATER, version: 0}]
      failure: [{request_range: {key: c2VhdHJpYWwtbWlzc2luZw==}}]
    about: final
    ignore: [header, responses.*.response_range.header]
  txn (not less):
    http: /v3/kv/txn
    post:
      compare: [{key: c2VhdHJpYWwtbWlzc2luZw==, target: VERSION, result: LESS, version: 0}]
      failure: [{request_range: {key: c2VhdHJpYWwtbWlzc2luZw==}}]
    about: final
    ignore: [header, responses.*.response_range.header]
  txn (key is absent):
    http: /v3/kv/txn
    post: {compare: [{key: c2VhdHJpYWwtbWlzc2luZw==, target: CREATE, result: EQUAL, create_revision: 0}]}
    about: final
    ignore: [header, responses.*.response_range.header]
  watch:
    http: /v3/watch
    post: {create_request: {key: $key_base64, start_revision: $arg.written, prev_kv: true}}
    subscribe: lines
    about: state
    ignore: [result.header]
  watch (new writes):
    http: /v3/watch
    post: {create_request: {key: $key_base64, range_end: AA==}}
    subscribe: lines
  member/list:
    http: /v3/cluster/member/list
    post: {}
    about: final
    ignore: [header]
  get (missing):
    http: /v3/kv/range
    post: {key: c2VhdHJpYWwtbWlzc2luZw==}
    about: missing
    ignore: [header]
  get (future revision): {http: /v3/kv/range, post: {key: AA==, revision: 999999999999}, about: missing}
  get (no key): {http: /v3/kv/range, post: {}, about: missing}
  lease/timetolive (missing):
    http: /v3/lease/timetolive
    post: {ID: 24158, keys: true}
    about: final
    ignore: [header]
  lease/leases: {http: /v3/lease/leases, post: {}, ignore: [leases]}
  /version: {http: /version}
  /health: {http: /health}
  /readyz: {http: /readyz}
  /metrics: {prometheus: /metrics}
