seatrial: 2
name: spacemesh-halves
about: Replay a recording of four real nodes that were partitioned into halves for 90 s. The halves apply conflicting histories, and one history is later replaced.
# The recovery must end within 280 s of the heal: the recording then goes on to a clock skew on n2.
parameters: {recording: recording, layer: 12s, within: 21 layers, from: 100, begin: 192, heal: 282}
network: network.yaml
recovery: $within
timeline:
  - {at: 0s, activity: {provider: {type: process, path: python3, arguments: [./player.py, wait, '${begin}'], timeout: 600}}, name: health}
  - {at: end of health, activity: {provider: {type: process, path: python3, arguments: [./player.py, wait, '${heal}'], timeout: 600}}, name: split}
expect:
  - {before: faults, that: synced}
  # The preset waives conflicts and rollbacks. These expectations show why.
  - {always: {no_conflict: head}}
  - {always: {never_back: head}}
