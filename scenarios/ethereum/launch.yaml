seatrial: 2
gate: ethereum-launch
about: Run each Ethereum scenario twice, one network at a time.
scenarios:
  - {file: halves.yaml, times: 2}
  - {file: minority-offline.yaml, times: 2}
  - {file: third-offline.yaml, times: 2}
  - {file: clock-skew.yaml, times: 2}
  - {file: execution-restart.yaml, times: 2}
  - {file: full-restart.yaml, times: 2}
  - {file: transactions.yaml, times: 2}
pass: {inconclusive: 2}
limits: {time: 3h, parallel: 1}
