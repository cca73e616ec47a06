# The built-in test network. Pass your own with --network.
driver: local
nodes: {count: 4, use: devnet, layer: 500ms, versions: {v2: {}}}
