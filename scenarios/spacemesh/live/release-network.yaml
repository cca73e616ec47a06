# The nodes of network.yaml, for the standard gate. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
# Each needs its own post-service beside it.
driver: local
needs: {poet: version 0.10, openssl: version 3}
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
    run: [python3, ./beacons.py, $address, '8000']  # a restart of all nodes aborts the beacon protocol
    ready: {port: 8000}
  - group: smeshers
    names: n
    count: 4
    files: {node.json: node.json}
    lists:
      boot: {of: smeshers, each: /ip4/$address/tcp/7513/p2p/$id}
    run: [$old, -c, $data/node.json, -d, $data, --listen, /ip4/$address/tcp/7513, --bootnodes, $boot, --min-peers, '3']
    version: old
    versions:
      new:
        run: [$new, -c, $data/node.json, -d, $data, --listen, /ip4/$address/tcp/7513, --bootnodes, $boot, --min-peers, '3']
    ports: {p2p: 7513}
    ready: {port: 9094, within: 90s}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
