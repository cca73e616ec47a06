seatrial: 2
name: restart-isolated
about: Cut one node off, and crash it. It must survive a start without peers, and find them when they return.
network: network.yaml
limits: {lose_quorum: true}
timeline:
  - {for: 1.5 failovers, isolate: {pick: 1}, name: alone}
  - {at: alone + 1s, restart: alone, name: restart-alone}
