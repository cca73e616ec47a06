seatrial: 2
gate: launch
about: An example release gate for the built-in network. Replace the scenarios with your own.
scenarios:
  - {file: ../devnet/halves.yaml, times: 20}
  - {file: ../devnet/kill-f.yaml, times: 10}
  - {file: ../devnet/clock-far.yaml, times: 5}
pass: {held: 19 of 20, inconclusive: 5%, slower: 50%}
baseline: last
undisturbed: 1
limits: {time: 2h, parallel: 2}
