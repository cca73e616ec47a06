# Three servers of the release $version. The Raft multiplier is the one that HashiCorp recommends for production.
# Autopilot must not remove stopped servers, because 'quorum' assumes three voters.
driver: local
quorum: 1/2
observe:
  - {http: /v1/status/leader, ports: {api: 8500}, facts: {leader: "@ == '$address:8300'"}}
nodes:
  names: n
  count: 3
  run: [consul-$version, agent, -server, -bootstrap-expect=3, -node=$name, -bind=$address, -data-dir=$data,
        -retry-join=$n1.address, -retry-join=$n2.address, -retry-join=$n3.address, -retry-interval=2s, -dns-port=-1,
        -hcl, disable_update_check=true, -hcl, 'performance{raft_multiplier=1}', -hcl, 'autopilot{cleanup_dead_servers=false}']
  ready: {port: 8500}
  stop: {clean_codes: [0, 1]}    # a server that stops without leaving the cluster exits with 1
recovery: 20s
skip: {resync: a wiped server gets a new ID and has no vote for ten seconds}
