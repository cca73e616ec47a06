seatrial: 2
name: long
about: >-
  Meet every kind of fault briefly, and then keep watching: for five minutes in all, and in a gate for as long
  as the gate runs. The faults that restart a node come first, each at another node, so that no restart cures
  what an earlier fault has broken. The chain must return to 45% of the pace that it had before the first
  step, or to 20% if its blocks are declared random, and must keep that pace.
network: network.yaml
limits: {lose_quorum: true}
watch: 5m
pace: {rate: 45%, random: 20%}
waive: {check: never_back, steps: power_loss, reason: a node may resume from an earlier block}
# The steps have their names from the other scenarios, so that the same waivers apply.
timeline:
  - for: 3s
    kill: {pick: any 1, wipe: true}
    role: expendable
    only_if: [data, peers]
    skip_with: resync
    name: resync
  - for: 3s
    power_loss: {pick: any 1}
    role: first
    only_if: [local, data, three_validators]
    skip_with: power-loss
    # A kernel would long have flushed the files of a node's first start, such as its keys.
    setup: [{of: nodes, run: [sync, -f, $data], after: start}]
    name: outage
  - for: 3s
    kill: {pick: any 1, but: [resync, outage]}
    skip_with: [crash-f, crash-f-plus-one, crash-all]
    name: crash
  - restart: {pick: any 1, but: [resync, outage, crash], signal: term}
    skip_with: rolling-restart
    name: restart

  - {for: 3s, pause: {pick: any 1}, skip_with: [pause-leader, pause-any-node], name: pause}
  - for: 3s
    fsync: {pick: any 1, stall: true, optional: true}
    role: first
    only_if: [local, data, fsync]
    skip_with: disk-stall
    name: stall
  - {for: 3s, clock: {pick: any 1, offset: +2s}, skip_with: clock-skew, name: skew}
  - {for: 5s, link: {delay: 50ms, loss: 2%}, only_if: peers, skip_with: slow-links, name: slow}
  - {for: 10s, request: {operation: any removal}, only_if: [removal, peers], skip_with: membership, name: leave}
  - for: 3s
    isolate: {pick: any 1}
    only_if: peers
    skip_with: [isolate-each-group, isolate-leader, partition-f]
    name: isolation
  - for: 1 failover
    partition: {shape: halves, by: stake}
    only_if: peers
    skip_with: [partition-halves, partition-thirds, partition-f]
    name: split
  - reset: {between: [nodes, nodes], optional: true}
    only_if: peers
    skip_with: [isolate-each-group, partition-halves, partition-thirds, partition-f, mixed-partition]
    name: reconnects
