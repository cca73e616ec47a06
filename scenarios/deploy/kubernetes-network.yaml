# Add your cluster: 'context: NAME' here, or --set network.context=NAME.
driver: kubernetes
deploy: {manifests: statefulset.yaml, env: {IMAGE: $image}}
quorum: 1/2
observe: etcd
nodes: {find: {statefulset: etcd}, ready: {port: 2379}}
