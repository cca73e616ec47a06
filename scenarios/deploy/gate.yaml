seatrial: 2
gate: deployed-etcd
about: Six trials, each on a freshly deployed network. Set 'image' to the release candidate.
scenarios:
  - {file: leader.yaml, times: 6, set: {image: "quay.io/coreos/etcd:v3.5.15"}}
pass: {held: 6 of 6}
