driver: kubernetes
namespace: devnet
agent: {image: localhost/seatrial:1}
observe: devnet
units: {layer: 1s}
recovery: 30s  # the kubelet delays restarts
nodes:
  group: validators
  find: {statefulset: validator}
  zone: {label: topology.kubernetes.io/zone}
  ports: {p2p: 7000, status: 7001}
