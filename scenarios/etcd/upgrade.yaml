seatrial: 2
name: etcd-upgrade
about: Upgrade one member at a time while clients write. The cluster must keep serving, lose no write, and end as good as before.
parameters: {old: etcd-3.5.30, new: etcd-3.6.18}
network:
  driver: local
  quorum: 1/2
  observe:
    - etcd
    - {http: /version, ports: {client: 2379}, facts: {version: etcdserver, cluster_version: etcdcluster}}
    # The key that was written last. Different keys at the same revision mean that histories have diverged.
    - http: /v3/kv/range
      post: {key: AA==, range_end: AA==, sort_target: MOD, sort_order: DESCEND, limit: 1, serializable: true}
      ports: {client: 2379}
      facts: {head: [kvs.0.mod_revision, kvs.0.key]}
    - http: /v3/kv/range
      post: {key: AA==, range_end: AA==, sort_target: MOD, sort_order: DESCEND, limit: 1, serializable: true, revision: $height}
      ports: {client: 2379}
      facts: {head: [kvs.0.mod_revision, kvs.0.key]}
  nodes:
    names: n
    count: 3
    lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
    run: [$old, --name, $name, --data-dir, $data, --initial-cluster, $cluster,
          --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
    ready: {port: 2379}
    version: old
    versions:
      new: {run: [$new, --name, $name, --data-dir, $data, --listen-peer-urls, http://$address:2380]}
workload: {send: etcd, rate: 30/s}
timeline:
  # Each mix of versions must store 200 writes before the next member is upgraded.
  - {at: 10s, upgrade: {of: nodes, to: new}, roll: {next: {progress: {fact: height, gain: 200}}, scope: network, within: 30s}, name: upgrade}
define:
  as_before: [memory <= 200% of before, open_files <= 150% of before]
# https://etcd.io/docs/v3.6/upgrades/upgrade_3_6/
expect:
  - {after: upgrade, within: 15s, hold: 10s, that: [{agree: cluster_version}, {serves: {each: true, latency: 1s}}, as_before]}
  - {always: [{no_crash: {stop_within: 8s}}, {available: {within: 5s, fact: height}}, {no_conflict: head}]}
