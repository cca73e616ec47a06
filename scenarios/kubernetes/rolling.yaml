seatrial: 1
name: kubernetes-rolling
about: Kill four pods one at a time and let the cluster restart them. Finalization must continue, and all nodes must end on the same chain.
network: network.yaml
timeline:
  - {at: 2s, restart: {of: validators, pick: 4}, roll: 4s, name: rolling}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {during: rolling, that: {progress: finalized}}
  - {after: rolling, within: 20s, hold: 3s, that: [connected, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}, {not: {log: Traceback}}]}
# Intended blind spot: a lost write, because there is no workload.
