# Long outages, for networks that declare a quorum. The search sets 'for' from the availability limit.
- {kill: {pick: {any: [1, minority]}}}
- {isolate: {pick: {any: [1, minority]}}}
- {pause: {pick: 1}}
- {fsync: {pick: 1, stall: true}}
