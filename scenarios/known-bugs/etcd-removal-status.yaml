seatrial: 2
name: etcd-removal-status
about: Remove a member while a client requests its status. The member must shut down without a panic.
parameters: {version: 3.7.5}
network:
  driver: local
  quorum: 1/2
  observe: etcd
  nodes:
    names: n
    count: 3
    lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
    run: [python3, ../etcd/admin.py, supervise, $data, $address, $cluster,
          etcd-$version, --name, $name, --data-dir, $data,
          --listen-client-urls, http://0.0.0.0:2379, --advertise-client-urls, http://$address:2379,
          --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
    ready: {port: 2379}
  operations:
    remove: {command: [python3, ../etcd/admin.py, remove, $data, $address], timeout: 60s, leaves: true, undo: add}
    add: {command: [python3, ../etcd/admin.py, add, $data, $address], timeout: 60s, stake: 1}
workload: {rate: 300/s, send: {http: /v3/maintenance/status, post: {}, ports: {client: 2379}}}
timeline:
  - {at: 3s, for: 3s, request: {operation: remove, where: leader}}
