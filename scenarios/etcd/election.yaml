seatrial: 2
name: etcd-election
about: Crash the leader again and again, and measure how long the other members take to elect a new one.
parameters: {timeout_ms: 300, crashes: 20}
sweep: {timeout_ms: [150, 300, 600]}
network:
  driver: local
  quorum: 1/2
  needs: {etcd: sudo apt-get install etcd-server}
  observe:
    http: /v3/maintenance/status
    post: {}
    ports: {client: 2379}
    every: 20ms
    facts: {leader: (leader || '0') == header.member_id}
  nodes:
    names: n
    count: 5
    lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
    # Pre-vote keeps a restarted member from deposing the leader. The zap logger writes milliseconds.
    run: [etcd, --election-timeout, $timeout_ms, --heartbeat-interval, "15", --pre-vote, --logger, zap,
          --name, $name, --data-dir, $data, --listen-client-urls, http://0.0.0.0:2379, --advertise-client-urls, http://$address:2379,
          --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380, --initial-cluster, $cluster]
    ready: {port: 2379}
timeline:
  # The period is no multiple of the polling interval or of the heartbeat, so the crashes meet both at every phase.
  # It leaves a second after each restart: a member that loses its leader sooner serves no client for 5 s.
  - {at: 500ms, for: 2100ms, kill: {where: leader}, name: crash, repeat: {times: $crashes, every: 3107ms, redraw: true}}
# https://etcd.io/docs/v3.4/op-guide/failures/ ("Leader failure")
expect:
  - {before: faults, hold: 1s, that: {is: leader, share: exactly 1}}
  - {during: crash, within: 1800ms, that: {is: leader, share: exactly 1}}
