# The default search space of 'seatrial explore'. Each entry is a timeline step without 'at'. One value of each 'any'
# is chosen at random. List the simplest value first, because shrinking tries that one.
- {for: {any: [10s, 2s, 4s, 20s]}, partition: {any: [halves, minority, thirds]}}
- {for: {any: [10s, 2s, 4s, 20s]}, isolate: {pick: {any: [1, minority]}}}
- {for: {any: [5s, 1s, 2s, 15s]}, kill: {any: [{pick: 1}, {pick: minority}, {pick: 80%}, {of: nodes}]}}
- {for: {any: [5s, 2s, 15s]}, kill: {pick: {any: [1, minority]}, wipe: true}}
- {for: {any: [10s, 2s, 4s, 20s]}, pause: {pick: {any: [1, minority]}}}
- {for: {any: [10s, 2s, 40s]}, clock: {pick: {any: [1, minority]}, offset: {any: [+30s, -30s, +2s, +10m]}}}
- {for: {any: [10s, 3s, 20s]}, link: {any: [{of: nodes, delay: 200ms}, {of: nodes, delay: 1s}, {of: nodes, loss: 20%}]}}
- {restart: {any: [{pick: 1}, {of: nodes}]}}
- {for: {any: [5s, 9s]}, kill: {pick: 1}, flap: {every: 2s, for: 1s}}
