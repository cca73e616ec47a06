seatrial: 2
name: cosmos-upgrade
about: Vote for an upgrade, and replace each validator's program when it halts at the upgrade height. The chain must migrate and continue.
parameters: {old: chaind-0.50, new: chaind-0.53, plan: next, halt: 30}
network: network.yaml
timeline:
  - {when: {log: 'NEEDED at height: $halt'}, within: 2m, upgrade: {of: validators, to: new, upon: halt}, name: upgrade}
define:
  as_before: [memory <= 200% of before, open_files <= 150% of before]
expect:
  - {after: upgrade, within: 30s, that: [prefix_intact, as_before]}
  - {always: {no_conflict: state}}
