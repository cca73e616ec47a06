seatrial: 1
name: litecoin-f-plus-one
about: Kill half of the miners for 15 s. Proof of work needs no quorum, so the others must keep mining, at a lower rate.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 15s, kill: {pick: f+1}, name: many}
# https://developer.bitcoin.org/devguide/block_chain.html ("Proof Of Work")
expect:
  - {before: faults, that: [connected, synced, {agree: head}]}
  - {during: many, that: {progress: {fact: height, but: many, gain: 2}}}
  - {after: many, within: 30s, hold: 5s, that: [connected, {agree: head}, {progress: height}]}
  - {always: [no_crash, fork_depth <= 20]}
# Intended blind spots: a rollback, because a killed node restarts from the last state that it flushed;
# and a lost write, because there is no workload (see load.yaml).
