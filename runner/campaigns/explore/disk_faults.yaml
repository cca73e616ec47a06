# Added to the default search space for 'driver: local'.
- {for: {any: [5s, 3s]}, starve: {pick: 1, disk: full}}
