# Added to the default search space if the run can give its nodes their own volumes.
- {for: {any: [5s, 3s]}, starve: {pick: 1, disk: full}}
- {for: {any: [2s, 1s, 5s]}, power_loss: {pick: 1}}
- {for: 2s, power_loss: {of: nodes}}
- {for: 3s, crash_point: {pick: 1, nth: {any: [1, 2, 5]}}}
- {for: 3s, crash_point: {pick: 1, nth: {any: [1, 2, 5]}, then: power_loss}}
- {for: 3s, fsync: {any: [{pick: 1, delay: 200ms}, {pick: 1, stall: true}]}}
