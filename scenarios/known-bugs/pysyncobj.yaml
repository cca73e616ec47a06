# Three members of a key-value store on the release $version of the Raft library PySyncObj.
driver: local
quorum: 1/2
observe: {http: /status, ports: {api: 8080}, facts: {leader: leader, led: led, height: applied, term: term}}
nodes:
  count: 3
  lists: {peers: {of: nodes, but: $name, each: '$address:4321'}}
  run: [pysyncobj-$version, ./pysyncobj_node.py, $data, '$address:4321', $peers]
  ready: {port: 8080}
recovery: 30s
