#!/bin/sh
# Connects a node to its peers: meet.sh DATA PEER,PEER…
# Some peers are not listening yet when a node starts, and litecoind would wait a minute before it retries.
set -eu
for peer in $(echo "$2" | tr , ' '); do litecoin-cli -regtest -datadir="$1" addnode "$peer" onetry; done
