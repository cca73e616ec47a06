#!/bin/sh
# Starts a node and its miner: node.sh DATA PEER,PEER… INDEX
# Once the chain has a first block, the miner adds a block at random intervals of 3 to 9 s to imitate proof of work.
set -eu
data=$1 peers=$2
# Each miner pays to its own script. With a common one, two halves mine identical blocks and never fork.
payout=$(printf 'raw(02%04x7551)' "${3:-0}")
mkdir -p "$data"
set -- -regtest -datadir="$data"
(
    while sleep "$(shuf -i 3-8 -n 1).$(shuf -i 100-999 -n 1)" && kill -0 $$; do
        height=$(litecoin-cli "$@" getblockcount 2>/dev/null || echo 0)
        [ "$height" = 0 ] || litecoin-cli "$@" generatetodescriptor 1 "$payout" >/dev/null 2>&1 || true
    done
) &
for peer in $(echo "$peers" | tr , ' '); do set -- "$@" "-addnode=$peer"; done
exec litecoind "$@" -printtoconsole -server -listen -dnsseed=0 -discover=0 -listenonion=0 -fallbackfee=0.001 -keypool=10
