seatrial: 1
name: nats-load
about: Publish to a stream while isolating the leader, killing the next leader, then killing all servers. Expect a violation, because the first leader's replica lacks an acknowledged message.
network: network.yaml
limits: {lose_quorum: true, hit: 100%}
workload:
  name: messages
  send: {program: [python3, ./client.py, $data]}
  find: {program: [python3, ./client.py, $data], value: $number, counts: true, within: 10s}
  rate: 20/s
timeline:
  - {at: 5s, for: 8s, isolate: {where: leader}, name: alone}
  - {at: end of alone + 12s, for: 5s, kill: {where: leader}, name: headless}
  - {at: end of headless + 12s, for: 4s, kill: nodes, name: blackout}
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}]}
  - {after: faults, within: 30s, that: [connected, {is: leader, share: exactly 1}, {agree: head}, {serves: {latency: 1s, each: true}}]}
  # README.md explains why this is violated.
  - {always: [nothing_lost, nothing_twice]}
# Blind spots are intended: the expectations check only the loss of writes that this scenario demonstrates.
