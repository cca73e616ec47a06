seatrial: 2
name: resync
about: >-
  Let the chain grow, and wipe the disk of one node in each group that the release changes. If the group
  votes, f other validators then fail. Crash the wiped nodes on the data that they wrote themselves. Then wipe
  them again, and kill them at ever later moments of their first start and their sync. Each is its group's
  node with the least stake, and gets no writes. A wiped validator may abstain to stay safe, so the run is
  inconclusive if it does not vote again.
network: network.yaml
needs: [data, peers]
limits: {lose_quorum: true}
timeline:
  - {at: 1 failover, for: 3s, kill: {pick: any 1, wipe: true}, each: changed group, role: expendable, name: resync}
  - for: 1.5 failovers
    kill: {of: nodes, but: resync, pick: any f}
    each: changed group
    only_if: spare_validator
    name: resync-others
  - {for: 3s, kill: resync, name: crash}
  - for: 3s
    kill: {pick: any 1, wipe: true}
    each: changed group
    role: expendable
    only_if: no_halt
    name: resync-again
  - at: resync-again
    for: 2 deadlines
    interrupt_start: resync-again
    each: changed group
    only_if: no_halt
    name: resync-again-start
