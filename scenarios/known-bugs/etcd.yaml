# Three members of the release $version, with the additional option $flag.
driver: local
quorum: 1/2
observe: etcd
nodes:
  names: n
  count: 3
  lists: {cluster: {of: nodes, each: $name=http://$address:2380}}
  run: [etcd-$version, $flag, --name, $name, --data-dir, $data, --initial-cluster, $cluster,
        --listen-client-urls, http://127.0.0.1:2379, --advertise-client-urls, http://127.0.0.1:2379,
        --listen-peer-urls, http://$address:2380, --initial-advertise-peer-urls, http://$address:2380]
  ready: {port: 2379}
