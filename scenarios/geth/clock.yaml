seatrial: 2
name: geth-clock
about: Skew the clocks of f signers (the most that the network tolerates), first ahead, then behind. The others must keep producing blocks, and all must agree once the clocks are restored.
network: network.yaml
timeline:
  - {at: 2s, for: 8s, clock: {pick: f, offset: +1h}, name: ahead}
  - {for: 8s, clock: {pick: f, offset: -1h}, name: behind}
# Blocks with future timestamps are rejected (EIP-225), and a majority of signers have correct clocks.
# Two out-of-turn signers may briefly compete for a height, hence 'tolerate'.
expect:
  - {during: ahead, within: 3s, tolerate: 2s, that: [{progress: {fact: height, but: ahead}}, {agree: {fact: head, but: ahead}}]}
  - {during: behind, within: 3s, tolerate: 2s, that: [{progress: {fact: height, but: behind}}, {agree: {fact: head, but: behind}}]}
  - {always: fork_depth <= 3}
