seatrial: 2
name: litecoin-halves
about: Partition the miners into halves for 20 s, so that the chain forks. After the heal, one half must reorg to the chain with more work.
network: network.yaml
timeline:
  - {at: 5s, for: 20s, partition: halves, name: split}
# https://developer.bitcoin.org/devguide/block_chain.html ("Block Height And Forking"). Blocks are never final, so 'no_conflict' does not apply.
expect:
  - {during: split, that: [{progress: {fact: height, of: split.a, gain: 2}}, {progress: {fact: height, of: split.b, gain: 2}}]}
  - {during: split, within: 12s, that: {not: {agree: head}}}
  - {always: [fork_depth <= 20, {never_back: height}]}
