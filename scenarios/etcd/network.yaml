driver: local
quorum: 1/2
needs: {etcd: sudo apt-get install etcd-server}
observe:
  - etcd
  # Read the key that all clients write to. Different values at the same revision mean that histories have diverged.
  - http: /v3/kv/range
    post: {key: bGFzdA==, serializable: true}
    ports: {client: 2379}
    facts: {head: [kvs.0.mod_revision, kvs.0.value]}
  - http: /v3/kv/range
    post: {key: bGFzdA==, serializable: true, revision: $height}
    ports: {client: 2379}
    facts: {head: [$height, kvs.0.value]}
nodes:
  names: n
  count: 5
  lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
  run: [sh, ./member.sh, --name, $name, --data-dir, $data, --listen-client-urls, http://0.0.0.0:2379, --advertise-client-urls, http://$address:2379,
        --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380, --initial-cluster, $cluster, --initial-cluster-state, new]
  ready: {port: 2379}
workload: {send: etcd, rate: 20/s}
waive: {check: never_back, steps: power_loss, reason: a member may report an older revision until it has replayed its log}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
