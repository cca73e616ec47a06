seatrial: 2
name: etcd-election
about: Crash the leader again and again, with or without a follower, as in chapter 9 of Ongaro's dissertation.
parameters: {followers: 0, crashes: 50}
sweep: {followers: [0, 1]}
network: wan-network.yaml
define: {elected: [{is: leader, share: exactly 1}, {agree: follows}]}
timeline:
  - {name: follower, at: 0s, for: rest, kill: {where: leader == false, pick: $followers}}
  - {name: crash, at: 1s, when: [{up: {but: follower}}, elected], within: 20s, kill: {where: leader},
     until: elected, for: 6s, repeat: {times: $crashes}}
expect:
  - {before: faults, hold: 1s, that: elected}
  - {name: election, during: crash, within: 5s, that: elected}
