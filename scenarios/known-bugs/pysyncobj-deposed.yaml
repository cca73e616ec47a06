seatrial: 1
name: pysyncobj-deposed
about: Isolate the leader while clients keep writing to it. Afterwards, it must apply new entries again.
parameters: {version: 0.3.17}
network: pysyncobj.yaml
workload: {send: {http: /put/$key/$word, ports: {api: 8080}}, rate: 18/s}
timeline:
  - {at: 1s, for: 40s, isolate: {where: leader}, name: alone}
expect:
  - {before: faults, that: [led, {is: leader, share: exactly 1}]}
  - {after: alone, within: 30s, hold: 2s, that: {progress: height}}
# Blind spots are intended: the expectations check only this bug's symptom, so that a violation identifies the bug.
