# Smeshing go-spacemesh nodes, a PoET server, and a web server for the first beacon. Keep 'units' equal to node.json.
driver: local
needs: {go-spacemesh: version 1.7 with post-service beside it, poet: version 0.10, openssl: version 3}
units: {layer: 12s, epoch: 5 layers}
genesis: $genesis
quorum: 1/2
observe: [spacemesh, spacemesh-metrics]
workload: spacemesh
setup:
  - {run: [date, -u, +%FT%TZ, --date, 30 seconds], save: genesis}
  - {of: smeshers, run: [python3, ./identity.py, $data/p2p/p2p.key], save: id}
nodes:
  - group: poets
    helper: true
    names: poet
    count: 1
    run: [poet, --poetdir, $data, --genesis-time, $genesis, --epoch-duration, 60s, --phase-shift, 50s, --cycle-gap, 50s, --restlisten, $address:8080]
    ready: {port: 8080}
  - group: beacons
    helper: true
    names: beacon
    count: 1
    run: [python3, -m, http.server, '8000', --bind, $address, --directory, bootstrap]
    ready: {port: 8000}
  - group: smeshers
    names: n
    count: $smeshers
    files: {node.json: node.json}
    lists:
      boot: {of: smeshers, each: /ip4/$address/tcp/7513/p2p/$id}
    run: [go-spacemesh, -c, $data/node.json, -d, $data, --listen, /ip4/$address/tcp/7513, --bootnodes, $boot, --min-peers, $(smeshers-1)]
    ports: {p2p: 7513}
    ready: {port: 9094, within: 90s}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
