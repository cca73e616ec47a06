# One node on each of three hosts. Replace the host names in hosts.ini with your own.
driver: ssh
inventory: hosts.ini
nodes:
  count: 3
  host: validators
  find: {unit: chain.service}
  ports: {p2p: 26656, rpc: 26657}
observe: cometbft
