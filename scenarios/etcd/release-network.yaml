# Five members for the standard gate. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
driver: local
observe:
  - etcd
  - {http: /version, ports: {client: 2379}, facts: {version: etcdserver}}
nodes:
  count: 5
  lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
  run: [$old, --name, $name, --data-dir, $data, --initial-cluster, $cluster,
        --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
  ready: {port: 2379}
  version: old
  versions:
    new:
      run: [$new, --name, $name, --data-dir, $data, --initial-cluster, $cluster,
            --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
workload: {send: etcd, rate: 20/s}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
