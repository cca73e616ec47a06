# The five validators of Avalanche's local network, which has no public boot nodes. See README.md for $keys.
driver: local
needs: {avalanchego: "install release 1.13.5 from https://github.com/ava-labs/avalanchego/releases"}
quorum: 3/4  # Snowman needs 15 of 20 sampled votes
setup:
  - {of: validators, run: [awk, "/^NodeID-/ && ++n == $index", $keys/README.md], save: id}
nodes:
  group: validators
  names: v
  count: 5
  ports: {http: 9650, p2p: 9651}
  lists:
    ips: {of: validators, but: $name, each: $address:9651}
    ids: {of: validators, but: $name, each: $id}
  run: [avalanchego, --network-id=local, --config-file=releases/$release.json, --data-dir=$data,
    --public-ip=$address, --bootstrap-ips=$ips, --bootstrap-ids=$ids,
    --staking-tls-cert-file=$keys/staker$index.crt, --staking-tls-key-file=$keys/staker$index.key,
    --staking-signer-key-file=$keys/signer$index.key,
    --fd-limit=8192, --health-check-frequency=2s, --tracing-exporter-type=disabled]
  ready: {http: "http://127.0.0.1:9650/ext/health/readiness", within: 60s}
observe:
  # The first query must respond while the node bootstraps, which the C-Chain does not.
  - {rpc: info.isBootstrapped, http: /ext/info, params: {chain: C}, facts: {synced: isBootstrapped}}
  - {use: evm, http: /ext/bc/C/rpc, ports: {http: 9650}}
  - {rpc: info.getNodeID, http: /ext/info, every: 5s, id: nodeID}
  - {rpc: info.peers, http: /ext/info, every: 1s, facts: {peers: numPeers}, graphs: {peers: "peers[].nodeID"}}
workload: {send: {use: evm, http: /ext/bc/C/rpc, ports: {http: 9650}, key: {file: funder.key}}, rate: 5/s}
waive: {check: available, steps: [partition, isolate, pause],
  reason: Snowman rarely wins 20 polls in a row while a fifth of the stake is silent}
skip_if_unsupported: [power-loss]  # the standard gate needs root for it
