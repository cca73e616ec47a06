seatrial: 2
name: links
about: What links do when all is well and when it is not, starving, failing names, resets.
parameters: {late: 40ms, share: 5%}
network:
  driver: local
  nodes:
    - {group: validators, names: v, count: 6, use: devnet, zones: [eu-west-1, us-east-1, ap-northeast-1]}
    - {group: full, names: f, count: 3, use: devnet, zones: eu-west-1}
  links:
    - {use: world}
    - {between: [validators, {of: full, zone: eu-west-1}], delay: $late, jitter: 4ms, loss: 0.1%, rate: 100mbit}
    - {between: [v1, [f1, f2]], duplicate: 1%}
timeline:
  - {at: 5s, for: 20s, link: {of: v1, delay: 150ms, jitter: 30ms, loss: 3%}, name: storm}
  - {at: 10s, for: 20s, link: {from: full, to: {zone: us-east-1}, rate: 1mbit, reorder: 25%, delay: $late}, onset: 5s}
  - {at: 10s, for: 20s, link: {between: [{zone: eu-west-1}, storm], corrupt: $share, duplicate: 100%}, flap: 4s}
  - {at: 10s, for: 20s, link: {delay: 10ms}, name: all}
  - {at: 40s, for: 20s, starve: {pick: 33%, cpu: 10%..30%, memory: 512MiB, disk: 1MiB/s}, name: slow}
  - {at: 40s, for: rest, starve: {of: f1, disk: full}}
  - {at: 50s, for: 10s, dns: {of: full, fail: [a.example.com, b.example.com]}}
  - {at: 50s, for: 10s, dns: {fail: seed.example.com}}
  - {at: 70s, reset: {between: [slow, nodes]}}
  - {at: 71s, reset: {from: v1, to: full}, roll: 1s, name: drop}
expect:
  - {during: storm, that: [connected, lag <= 10]}
  - {during: slow, that: {progress: {fact: height, but: slow}}}
  - {after: drop, within: 15s, that: {connected: {of: drop.to}}}
