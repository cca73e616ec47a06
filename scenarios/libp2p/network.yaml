driver: local
needs: {gossip-node: "go build -C scenarios/libp2p/node -o ~/.cache/seatrial/programs/gossip-node"}
udp: {ports: [quic], idle: 3s}   # the nodes ping their peers every second
links: {between: [nodes, nodes], delay: 25ms}
observe: {http: /status, ports: {api: 8080}, id: id, graphs: {connections: peers, mesh: mesh}}
nodes:
  count: 8
  ports: {quic: 4001, api: 8080}
  lists: {neighbours: {of: nodes, each: $address}}
  run: [gossip-node, -address, $address, -neighbours, $neighbours, -redial=$redial]
  ready: {port: 8080}
