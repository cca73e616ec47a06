# An existing Kurtosis enclave of ethereum-package with 'preset: minimal'. See docs/docker.md.
# Names, labels and ports follow the sources of Kurtosis (acf07736e) and ethereum-package (0350d2e9). This file
# has run only on containers that replay responses of Prysm 7.1.6 and geth 1.17.5.
driver: docker
enclave: devnet
participants: {of: [el, cl, vc], label: ethereum-package.node-index, consensus: cl}
units: {slot: 6s, epoch: 8 slots}
genesis: genesis_time
nodes:
  - group: el
    find: {labels: {ethereum-package.client-type: execution}}
    ready: {port: 8545, within: 3m}
    observe: {use: geth, every: 1s, timeout: 3s}
  - group: cl
    find: {labels: {ethereum-package.client-type: beacon}}
    ready: {http: "http://$address:$port_http/eth/v1/beacon/genesis", within: 3m}
    observe:
      - {use: beacon, every: 1s, timeout: 3s}
      - {use: beacon-validators, timeout: 3s}
      - {http: /eth/v1/beacon/genesis, ports: {http: 4000}, every: 10s, timeout: 3s, facts: {genesis_time: data.genesis_time}}
  - group: vc
    find: {labels: {ethereum-package.client-type: validator}}
