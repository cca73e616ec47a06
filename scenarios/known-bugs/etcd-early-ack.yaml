seatrial: 2
name: etcd-early-ack
about: Cut the power of a single member before it syncs its WAL. Acknowledged writes must survive. Requires root.
parameters: {version: 3.5.4}
network:
  driver: local
  observe: etcd
  # The long interval keeps the periodic database commit from saving the write by chance.
  nodes: {names: n, count: 1, run: [etcd-$version, --data-dir, $data, --backend-batch-interval=1m], ready: {port: 2379}}
limits: {lose_quorum: true, hit: 100%}
workload: {send: etcd, find: {within: 5s}, rate: 20/s}
timeline:
  # A correct member acknowledges nothing while its fsync is stalled.
  - {at: 2s, for: 4s, fsync: {of: n1, files: '*.wal', stall: true}, name: stall}
  - {at: 4s, for: 3s, power_loss: n1, name: outage}
