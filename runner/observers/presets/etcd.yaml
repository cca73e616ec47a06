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
      learner: (isLearner || `false`) == (header.member_id != '')  # unknown in an error response
      height: header.revision
      applied: raftAppliedIndex
      term: raftTerm
  - prometheus: /metrics
    ports: {client: 2379}
    facts: {has_leader: etcd_server_has_leader}
