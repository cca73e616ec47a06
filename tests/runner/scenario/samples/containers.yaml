seatrial: 2
name: containers
about: Any two halves of a Compose project; who there is is found before anything is planned.
parameters: {whole: devnet}
network:
  driver: docker
  project: $whole
  engine: unix:///run/docker.sock
  agent: {image: tools:1.10}
  observe: devnet
  nodes:
    - {group: validators, find: {service: validator}, zone: {label: zone}, ports: {http: 7001}, ready: {port: 7001}}
    - {group: others, find: {labels: {role: other}}, data: chain/$name, log: chain/$name/log}
    - {group: third, find: {name: third-*}}
timeline:
  - {at: 5s, for: 10s, partition: {of: validators, shape: halves}, name: split}
expect:
  - {after: split, within: 10s, that: {connected: {of: validators}}}
