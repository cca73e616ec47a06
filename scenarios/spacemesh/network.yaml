driver: local
observe: spacemesh
units: {layer: $layer}
nodes:
  names: n
  count: 4
  run: [python3, ./player.py, node, $recording, $name, '9094', $run/playing]
  ready: {port: 9094}
setup: {run: [python3, ./player.py, begin, $run/playing, $layer, $from], after: start}
waive:
  - {check: connected, reason: the nodes replay recorded responses and have no connections}
  - {check: agree, fact: state, reason: the recording lists too few layers to show that old state hashes were replaced}
