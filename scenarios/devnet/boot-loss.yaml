seatrial: 1
name: boot-loss
about: Kill the boot node. Running nodes must stay connected; new nodes cannot sync until the boot node restarts.
network:
  driver: local
  nodes:
    - {group: boot, use: devnet, layer: 500ms}
    - {group: miners, names: m, count: 7, use: devnet, layer: 500ms}
    - {group: joiners, names: j, count: 2, use: devnet, layer: 500ms, waits: true}
timeline:
  - {at: 2s, for: 12s, kill: boot, name: no_boot}
  - {at: no_boot + 3s, start: joiners, name: join}
expect:
  - {before: faults, that: [{connected: {but: joiners}}, {agree: {fact: head, but: joiners}}]}
  - {during: no_boot, that: [{connected: {of: miners}}, {progress: {fact: height, of: miners}}]}
  - {during: no_boot, within: 5s, that: {not: {is: synced, of: joiners, share: any}}}
  - {after: no_boot, within: 15s, hold: 3s, that: [connected, {is: synced, of: joiners}, {agree: head}, {progress: finalized}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# Intended blind spot: a lost write, because there is no workload (see payments.yaml).
