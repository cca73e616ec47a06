#!/bin/sh
# Starts etcd with the given arguments, and a client that writes to it, because an idle cluster shows no progress.
python3 ./client.py "$2" $$ &
exec etcd "$@"
