seatrial: 2
name: etcd-lease-revoked
about: Stall the leader's disk while a client renews a lease through another member. The lease's keys must remain.
parameters: {version: 3.4.23}
network:
  driver: local
  quorum: 1/2
  observe: etcd
  nodes:
    names: n
    count: 3
    lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
    run: [etcd-$version, --name, $name, --data-dir, $data, --initial-cluster, $cluster,
          --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
    ready: {port: 2379}
  setup:
    - {run: [curl, -fsS, http://127.0.0.1:2379/v3/lease/grant, -d, '{"ID": 1, "TTL": 15}'], of: n1, after: start, within: 30s}
workload:
  - {name: renewals, to: n1, rate: 2/s, send: {http: /v3/lease/keepalive, post: {ID: 1}, ports: {client: 2379}, ok: result.TTL > 0}}
  - name: keys
    send: {http: /v3/kv/put, post: {key: $key_base64, lease: 1}, ports: {client: 2379}}
    find: {http: /v3/kv/range, post: {key: $key_base64}, ports: {client: 2379}, ok: count == 1, within: 5s}
    rate: 6/s
timeline:
  - {at: 1s, for: 5s, pause: n1, name: handover}  # the member that receives the renewals must not be the leader
  - {at: 9s, for: 22s, fsync: {where: leader, stall: true}, name: stall}
