# An ordinary Compose file: three etcd members, each with its own volume.
x-member: &member
  image: ${IMAGE}
  restart: unless-stopped
  labels: {app: etcd}
  environment:
    ETCD_DATA_DIR: /data/etcd
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
services:
  a:
    <<: *member
    command: etcd --name a --advertise-client-urls http://a:2379 --initial-advertise-peer-urls http://a:2380
    volumes: ["data-a:/data"]
    ports: ["127.0.0.1:2379:2379"]
  b:
    <<: *member
    command: etcd --name b --advertise-client-urls http://b:2379 --initial-advertise-peer-urls http://b:2380
    volumes: ["data-b:/data"]
  c:
    <<: *member
    command: etcd --name c --advertise-client-urls http://c:2379 --initial-advertise-peer-urls http://c:2380
    volumes: ["data-c:/data"]
volumes: {data-a: {}, data-b: {}, data-c: {}}
