# A primary and two replicas, each with a Sentinel. The Sentinels promote a replica if the primary fails.
driver: local
quorum: 1/2
needs: {redis-server: sudo apt-get install redis-server}
observe: {command: [redis-cli, info], facts: {role: role}}
nodes:
  names: r
  count: 3
  run: [sh, ./node.sh, $address, $data, $r1.address]
  ready: {port: 6379}
# The client is a program, so scenarios that use this workload need --allow-exec.
workload:
  send: {program: [python3, ./client.py]}
  find: {program: [python3, ./client.py], value: $number, within: 10s}
  rate: 30/s
waive: {check: serves, reason: "only the primary accepts writes, and a failover makes it a read-only replica"}
