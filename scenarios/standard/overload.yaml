seatrial: 2
name: overload
about: >-
  Raise the rate of writes and read calls until the nodes saturate. The network may refuse requests, but must
  keep every acknowledged write and return to normal. The previous version goes first, and twice, which shows the
  noise of its peak. It need not recover, because the candidate may be the fix for that.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {overload: {raises: rate, baseline: true}, only_if: mixed_versions, name: overload-previous}
  - at: end of overload-previous + 1s
    overload: {raises: rate, baseline: true}
    only_if: mixed_versions
    name: overload-previous-again
  - {at: end of overload-previous-again + 2s, upgrade: {to: last version}, only_if: mixed_versions, name: upgrade}
  - {overload: rate, name: overload}
