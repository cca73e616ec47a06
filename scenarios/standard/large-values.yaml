seatrial: 2
name: large-values
about: >-
  Write values of growing size, up to 1 MiB or the largest that the previous version stored. The candidate must
  start on those of the previous version, and store its own without a fork, crash or loss.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {overload: {raises: size, baseline: true}, only_if: mixed_versions, name: large-values-previous}
  - {at: end of large-values-previous + 2s, upgrade: {to: last version}, only_if: mixed_versions, name: upgrade}
  - {overload: size, name: large-values}
