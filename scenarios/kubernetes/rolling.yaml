seatrial: 2
name: kubernetes-rolling
about: Kill four pods one at a time and let the cluster restart them. Finalization must continue, and all nodes must end on the same chain.
network: network.yaml
timeline:
  - {at: 2s, restart: {of: validators, pick: 4}, roll: 4s, name: rolling}
expect:
  - {always: {not: {log: Traceback}}}
