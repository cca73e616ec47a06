# The WAN of Ongaro's dissertation (chapter 9): five servers, 30 to 40 ms apart, with timeouts of 300 to 600 ms.
driver: local
quorum: 1/2
needs: {etcd: sudo apt-get install etcd-server}
links: {between: [nodes, nodes], delay: 35ms, jitter: 5ms}
observe:
  http: /v3/maintenance/status
  post: {}
  ports: {client: 2379}
  every: 25ms
  facts: {leader: (leader || '0') == header.member_id, follows: leader || '0'}
nodes:
  names: n
  count: 5
  lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
  # etcd draws each timeout between one and two times its setting. A restarted member waits for a whole one.
  # There is no pre-vote, as in the dissertation. The zap logger writes milliseconds.
  run: [etcd, --election-timeout, "300", --heartbeat-interval, "15", --initial-election-tick-advance=false, --logger, zap,
        --name, $name, --data-dir, $data, --listen-client-urls, http://0.0.0.0:2379, --advertise-client-urls, http://$address:2379,
        --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380, --initial-cluster, $cluster]
  ready: {port: 2379}
