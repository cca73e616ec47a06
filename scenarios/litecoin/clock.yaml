seatrial: 2
name: litecoin-clock
about: Skew one node's clock three hours behind for 20 s. It must reject new blocks as too far in the future, and accept them once its clock is restored.
network: network.yaml
timeline:
  - {at: 5s, for: 20s, clock: {pick: 1, offset: -3h}, name: behind}
# https://developer.bitcoin.org/reference/block_chain.html#block-headers: a node rejects blocks more than two hours ahead of its clock.
expect:
  - {during: behind, that: [{progress: {fact: height, but: behind, gain: 2}}, {log: {match: time-too-new, of: behind}}]}
  - {during: behind, within: 12s, that: {is: lag >= 3, of: behind}}
  - {always: [fork_depth <= 20, {never_back: height}]}
