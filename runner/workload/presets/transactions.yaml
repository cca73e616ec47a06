about: Sends transactions to the built-in network, each with a unique key. A node acknowledges a transaction once it is on disk.
source: "'seatrial explain devnet'"
tried: live
ran_against: the built-in network of Seatrial 0.3.0
send: {http: /transactions, post: {key: $key}, ports: {status: 7001}, ok: accepted == true}
find: {http: /blocks/$height, ports: {status: 7001}, value: $key}
