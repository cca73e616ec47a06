#!/bin/sh
# Starts a server and its Sentinel: node.sh ADDRESS DATA FIRST. FIRST is the address of the initial primary.
# Redis rewrites both configuration files as roles change, so a restarted node keeps its role.
set -eu
address=$1 data=$2 first=$3
if [ ! -e "$data/redis.conf" ]; then
    mkdir -p "$data"
    cat >"$data/redis.conf" <<END
bind 0.0.0.0
protected-mode no
port 6379
dir $data
appendonly yes
replica-announce-ip $address
END
    [ "$address" = "$first" ] || echo "replicaof $first 6379" >>"$data/redis.conf"
    cat >"$data/sentinel.conf" <<END
bind 0.0.0.0
protected-mode no
port 26379
dir $data
sentinel monitor main $first 6379 2
sentinel down-after-milliseconds main 2000
sentinel failover-timeout main 6000
sentinel announce-ip $address
END
    sync "$data/redis.conf" "$data/sentinel.conf" "$data"  # the configuration must survive a power loss
fi
redis-server "$data/sentinel.conf" --sentinel &
exec redis-server "$data/redis.conf"
