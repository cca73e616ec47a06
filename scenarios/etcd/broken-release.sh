#!/bin/sh
# A deliberately broken release for upgrade.yaml: etcd 3.6 with a storage quota of 8 kB instead of 8 GB.
# The member starts, rejoins and answers status requests, but its alarm makes the whole cluster refuse writes.
exec etcd-3.6.18 "$@" --quota-backend-bytes 8192
