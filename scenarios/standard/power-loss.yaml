seatrial: 2
name: power-loss
about: >-
  Restart all nodes, stall their disks for a fifth of the deadline, and cut their power. No acknowledged
  write may be lost, and no final block replaced. A node may resume from an earlier block, so a declared
  deadline is 60 s longer. The host needs root, Linux 5.9 and e2fsprogs.
network: network.yaml
needs: [data, local]
limits: {lose_quorum: true}
setup:
  # A kernel would long have flushed the files of a node's first start, such as its keys.
  - {of: nodes, run: [sync, -f, $data], after: start}
extra_recovery: 60s  # for a young chain to make its unsynced blocks again
waive: {check: never_back, steps: outage, reason: a node may resume from an earlier block}
timeline:
  - {restart: {of: nodes, signal: term}, name: restart}  # a start may rewrite files without syncing them
  # A correct node acknowledges nothing during the stall. A default deadline lasts at least six blocks.
  - {for: 0.2 deadlines, fsync: {of: nodes, stall: true, optional: true}, name: stall-all}
  - {at: end of stall-all - 500ms, for: 3s, power_loss: nodes, name: outage}
