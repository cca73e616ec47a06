seatrial: 2
name: zookeeper-snapshot
about: Cut the power of one server of a new ensemble. It must start again. Requires root.
parameters: {version: 3.9.6}
network:
  driver: local
  quorum: 1/2
  observe:
    command: [bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/2181 && echo srvr >&3 && { grep Mode: <&3 || echo Mode: none; }']
    facts: {leader: "Mode == 'leader'", serving: "Mode != 'none'"}
    every: 1s
  nodes:
    names: n
    count: 3
    files: {myid: myid, zoo.cfg: zoo.cfg}
    run: [zookeeper-$version, $data/zoo.cfg]
    ready: {port: 2181}
workload: {send: {program: [python3, ./zookeeper_client.py]}, rate: 6/s}
recovery: 30s
timeline:
  - {at: 1s, for: 2s, power_loss: {where: {not: leader}, pick: 1}, name: outage}
