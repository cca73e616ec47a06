seatrial: 2
name: gossip
about: Flood messages through a small-world network while every link loses packets.
parameters: {loss: 20%}
network:
  driver: local
  nodes: {count: 10, run: [python3, -S, ./node.py, $name, $neighbours]}
  topology: {file: small-world.graphml}
  links: {between: [nodes, nodes], delay: 20ms}
timeline:
  - {at: 1s, for: 4s, link: {loss: $loss}, name: lossy}
expect:
  - {after: lossy, within: 3s, hold: 1s, that: {propagates: {match: 'message (\S+)', latency: 1s}}}
