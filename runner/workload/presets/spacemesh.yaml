about: >-
  Signs payments for go-spacemesh, and sends them to its JSON gateway. Requires the extra 'seatrial[spacemesh]', also
  on remote hosts. The genesis must fund one account, whose key is public: add
  "stest1qqqqqq8cgt0pcfhyn7n0kkfv5csrwsfh32kc63qdmqjzw": 1000000000000000000 to 'genesis.accounts'. On a network with
  another address prefix, the run prints that line. From this account, the warm-up funds and spawns 2048 or more
  wallets, in five to ten layers. They pay in turn, each time to a new address, whose balance shows the write's number
  and any duplicate. A write is acknowledged once the node has applied it, and is never sent again. The default 'rate'
  is 2/s. The default 'timeout' and 'find.within' are 60 s; allow five layers. A wallet's next payment would invalidate
  one that a fork has reverted, so there are enough wallets for each to rest for 15 timeouts.
source: https://github.com/spacemeshos/api (spacemesh.v2alpha1)
tried: live
ran_against: go-spacemesh 1.7.4 and 1.7.6
send: {http: /spacemesh.v2alpha1.TransactionService/SubmitTransaction, ports: {json: 9094}}
find: {http: /spacemesh.v2alpha1.AccountService/List, ports: {json: 9094}, value: $number, counts: true}
