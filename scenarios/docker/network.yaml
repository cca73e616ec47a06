driver: docker
project: example
observe: devnet
units: {layer: 500ms}
nodes: {group: validators, find: {service: validator}, ports: {p2p: 7000, status: 7001}}
recovery: 20s
