# One node on each of three hosts. Replace the hosts with your own, or name an Ansible inventory file.
driver: ssh
inventory:
  - {name: chain-1.example.org, user: admin}
  - {name: chain-2.example.org, user: admin}
  - {name: chain-3.example.org, user: admin}
nodes:
  count: 3
  find: {unit: chain.service}
  ports: {p2p: 26656, rpc: 26657}
observe: cometbft
