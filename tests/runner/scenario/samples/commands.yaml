seatrial: 2
about: Programs of one's own, described in a file of their own; $price a piece.
network: networks/chain.yaml
parameters: {level: info, lasting: 10s, price: 5$$}
timeline:
  - {at: 5s, for: $lasting, kill: {of: validators, zone: eu, pick: 1}, name: one}
expect:
  - {before: faults, that: [connected, height >= 1]}
  - {after: one, within: 20s, that: [{agree: height}, {not: {log: 'panic: $level $$'}}]}
