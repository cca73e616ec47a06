# Five members that can be maintained, removed and added again. The commands need --allow-exec.
driver: local
quorum: 1/2
needs: {etcd: sudo apt-get install etcd-server}
observe: etcd
nodes:
  names: n
  count: 5
  lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
  run: [python3, ./admin.py, supervise, $data, $address, $cluster,
        etcd, --name, $name, --data-dir, $data, --listen-client-urls, http://0.0.0.0:2379, --advertise-client-urls, http://$address:2379,
        --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
  ready: {port: 2379}
operations:
  defragment: {http: /v3/maintenance/defragment, post: {}, ports: {client: 2379}, timeout: 30s}
  snapshot: {command: [python3, ./admin.py, snapshot, $data, $address], timeout: 30s}
  compact: {command: [python3, ./admin.py, compact, $data, $address], timeout: 30s}
  remove-member: {command: [python3, ./admin.py, remove, $data, $address], timeout: 60s, leaves: true, undo: add-member}
  add-member: {command: [python3, ./admin.py, add, $data, $address], timeout: 60s, stake: 1}
workload: {send: etcd, rate: 50/s, timeout: 2s}
waive: {check: never_back, steps: power_loss, reason: a member may report an older revision until it has replayed its log}
