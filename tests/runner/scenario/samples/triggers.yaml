seatrial: 2
about: Steps that wait for something, follow each other, or are repeated.
network:
  driver: local
  units: {epoch: 8 layers}
  nodes:
    - {group: miners, names: m, count: 7, use: devnet, stake: [3, 2, 1]}
    - {group: late, use: devnet, waits: true}
timeline:
  - {when: height >= 5, within: 30s, until: height >= 9, for: 20s, kill: {of: miners, pick: f, by: stake}, name: some}
  - {at: end of some, when: {progress: {fact: height, gain: 3}}, within: 20s, for: 2 layers, pause: some, name: nap}
  - {at: end of nap + 1 layer, start: late, name: join}
  - {at: join + 1 epoch, restart: {of: miners, signal: term}, roll: {next: {is: synced, share: most}, within: 20s, batch: 2}, name: rolling}
  - {at: epoch 9 - 1 layer, for: 4s, isolate: {where: {not: synced}}, name: stray}
  - {at: next epoch, for: 1 layer, partition: halves, repeat: {times: 3, every: 30s, redraw: true}, name: again}
  - {at: end of again.2, for: rest, kill: m1, name: gone}
expect:
  - {before: faults, within: 30s, hold: 2 layers, that: synced}
  - {during: rolling, that: {progress: {fact: height, rate: 50%}}}
  - {during: again.1, that: {connected: {of: again.1.a}}}
  - {after: again, within: 2 epochs, that: [{is: synced, of: [miners, late], but: m1}, lag <= 2]}
abort:
  - {when: {not: {up: {of: miners, share: 30%}}}, hold: 30s}
