seatrial: 1
name: consul-disk-stall
about: Stall the leader's disk. The two healthy servers must elect another leader.
parameters: {version: 1.7.3}
network: consul.yaml
workload:
  send: {http: /v1/kv/$key, method: PUT, body: $word, ports: {api: 8500}}
  rate: 10/s
timeline:
  - {at: 2s, for: 30s, fsync: {where: leader, stall: true}, name: stall}
expect:
  - {before: faults, that: {is: leader, share: exactly 1}}
  - {during: stall, within: 20s, that: {is: leader, but: stall, share: any}}
  - {after: stall, within: 20s, hold: 2s, that: [{is: leader, share: exactly 1}, {serves: {latency: 3s, each: true}}]}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
