seatrial: 2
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
  - {during: no_boot, that: {connected: {of: miners}}}
  - {during: no_boot, within: 5s, that: {not: {is: synced, of: joiners, share: any}}}
