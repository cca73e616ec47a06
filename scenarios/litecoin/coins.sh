#!/bin/sh
# Mines 20 blocks for each wallet, then 100 more so that the rewards can be spent: coins.sh DATA ADDRESS…
set -eu
data=$1
shift
for address in "$@"; do litecoin-cli -regtest -datadir="$data" generatetoaddress 20 "$address" >/dev/null; done
litecoin-cli -regtest -datadir="$data" generatetodescriptor 100 'raw(51)' >/dev/null
