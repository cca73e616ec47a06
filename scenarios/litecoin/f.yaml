seatrial: 2
name: litecoin-f
about: Kill one of four miners for 15 s and wipe its disk. The others must keep mining, and the miner must sync their chain after it restarts.
network: network.yaml
timeline:
  # Not l1: after a wipe, its set-up would mine the initial coins again, and fork the chain.
  - {at: 5s, for: 15s, kill: {pick: 1, but: l1, wipe: true}, name: few}
# https://developer.bitcoin.org/devguide/p2p_network.html ("Initial Block Download")
expect:
  - {during: few, that: {progress: {fact: height, but: few, gain: 2}}}
  - {always: fork_depth <= 20}
