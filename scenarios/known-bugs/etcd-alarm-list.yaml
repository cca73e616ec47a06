seatrial: 2
name: etcd-alarm-list
about: Kill a member that took a snapshot while only listing alarms, as health checks do. It must start again.
parameters: {version: 3.5.4, flag: --snapshot-count=5}
network: etcd.yaml
workload: {name: alarms, rate: 10/s, send: {http: /v3/maintenance/alarm, post: {action: GET}, ports: {client: 2379}}}
timeline:
  - {at: 2s, for: 2s, kill: n3, name: crash}
