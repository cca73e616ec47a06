driver: local
needs: {gossip-node: "go build -C scenarios/libp2p/node -o ~/.cache/seatrial/programs/gossip-node"}
udp: {ports: [quic], idle: 3s}   # the nodes ping their peers every second
topology: {shape: random_regular, degree: 4}
links: {between: [nodes, nodes], delay: 25ms}
observe: {http: /status, ports: {api: 8080}, id: id, graphs: {connections: peers, mesh: mesh}}
nodes:
  count: 20
  ports: {quic: 4001, api: 8080}
  run: [gossip-node, -address, $address, -neighbours, $neighbours, -redial=$redial]
  ready: {port: 8080}
recovery: 15s
