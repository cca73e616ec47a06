driver: docker
deploy: {compose: compose.yaml, env: {IMAGE: $image}}
quorum: 1/2
observe: etcd
nodes: {find: {labels: {app: etcd}}, ready: {port: 2379}}
