seatrial: 2
name: isolate-each-group
about: Cut off the first node of each group in turn. It is the likeliest to be the others' boot node.
network: network.yaml
needs: [peers]
timeline:
  - {for: 1.5 failovers, isolate: {pick: any 1}, each: group, role: first, name: isolation-$group}
