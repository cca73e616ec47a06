# Three JetStream servers of the release $version, and one stream that is replicated to all of them.
driver: local
quorum: 1/2
observe:
  http: /jsz?accounts=true&streams=true
  ports: {monitor: 8222}
  facts:
    # Whether this server leads the stream, and its replica's last sequence number and message count.
    leader: (account_details[0].stream_detail[0].cluster.leader || '') == '$name'
    head: [account_details.0.stream_detail.0.state.last_seq, account_details.0.stream_detail.0.state.messages]
nodes:
  names: s
  count: 3
  lists: {routes: {of: nodes, each: 'nats://$address:6222'}}
  run: [sh, ../nats/server.sh, $offset,
        nats-server-$version, --name, $name, --addr, 0.0.0.0, --port, '4222', --http_port, '8222', --jetstream, --store_dir, $data,
        --cluster_name, load, --cluster, 'nats://0.0.0.0:6222', --routes, $routes]
  ready: {port: 4222}
  stop: {clean_codes: [0, 1]}    # NATS 2.9 and 2.10 exit with 1 on SIGTERM
setup:
  - {run: [python3, ../nats/client.py, create], of: s1, after: start, within: 30s}
workload:
  send: {program: [python3, ../nats/client.py, $data]}
  find: {program: [python3, ../nats/client.py, $data], value: $number, within: 5s}
  rate: 20/s
recovery: 40s
