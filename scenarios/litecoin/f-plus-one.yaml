seatrial: 2
name: litecoin-f-plus-one
about: Kill half of the miners for 15 s. Proof of work needs no quorum, so the others must keep mining, at a lower rate.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {at: 5s, for: 15s, kill: {pick: f+1}, name: many}
# https://developer.bitcoin.org/devguide/block_chain.html ("Proof Of Work")
expect:
  - {during: many, that: {progress: {fact: height, but: many, gain: 2}}}
  - {always: fork_depth <= 20}
