# One developer node of go-ethereum, for the standard gate. Name the two programs with --param old=PROGRAM --param new=PROGRAM.
driver: local
observe: {use: geth, without: [finalized]}  # it only marks every 32nd block as final, which each recovery would await
workload: {send: {use: evm, key: {file: keys/g1}}, rate: 10/s, find: {behind: 5}}  # a crash takes the last blocks
# Without peers, only an archive node keeps its blocks in a crash.
nodes:
  names: g
  count: 1
  files: {keystore/key: keys/g1.json}  # the developer chain funds the first account that it finds
  run: [$old, --dev, --dev.period, 1, --gcmode, archive, --datadir, $data, --password, keys/password, --http, --ipcdisable, --nodiscover, --port, 0]
  version: old
  versions:
    new:
      run: [$new, --dev, --dev.period, 1, --gcmode, archive, --datadir, $data, --password, keys/password, --http, --ipcdisable, --nodiscover, --port, 0]
  ready: {port: 8545}
waive:
  - {check: nothing_lost, steps: [stall-all, outage], reason: "geth does not sync its blocks to disk, and has no peer to fetch them from"}
