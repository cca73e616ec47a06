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
