seatrial: 1
name: consul-node-id
about: Cut the power of a new server. It must start again. Requires root.
parameters: {version: 1.7.3}
network: consul.yaml
timeline:
  - {at: 1s, for: 2s, power_loss: n3, name: outage}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {after: outage, within: 20s, hold: 2s, that: up}
  - {always: no_crash}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
