#!/bin/sh
# Starts a network for the attach driver: four devnet nodes, each in its own network namespace on a bridge.
# Run as root: `network.sh up` or `network.sh down`. Set PYTHON to an interpreter that has Seatrial installed.
set -eu
nodes="1 2 3 4"
state=/run/seatrial-example

up() {
    mkdir -p "$state"
    ip netns add example-switch
    ip -n example-switch link add br0 type bridge
    ip -n example-switch link set br0 up
    genesis=$(date +%s)
    for i in $nodes; do
        ip netns add "example-n$i"
        ip -n example-switch link add "v$i" type veth peer name eth0 netns "example-n$i"
        ip -n example-switch link set "v$i" master br0 up
        ip -n "example-n$i" link set lo up
        ip -n "example-n$i" addr add "10.89.0.$i/24" dev eth0
        ip -n "example-n$i" link set eth0 up
    done
    for i in $nodes; do
        config "$i" >"$state/n$i.json"
        mkdir -p "$state/n$i"
        # shellcheck disable=SC2024
        setsid ip netns exec "example-n$i" "${PYTHON:-python3}" -m runner.devnet.node \
            --config "$state/n$i.json" >"$state/n$i.log" 2>&1 </dev/null &
        echo "$!" >"$state/n$i.pid"
    done
    echo "four nodes are running; their logs are in $state"
}

config() {
    peers="" stakes=""
    for j in $nodes; do
        [ "$j" = "$1" ] || peers="$peers${peers:+, }\"n$j\": \"10.89.0.$j\""
        stakes="$stakes${stakes:+, }\"n$j\": {\"address\": \"10.89.0.$j\", \"stake\": 1}"
    done
    cat <<END
{"name": "n$1", "index": $1, "address": "10.89.0.$1", "port": 7000, "status_port": 7001,
 "peers": {$peers}, "nodes": {$stakes}, "genesis": $genesis, "layer": 0.5,
 "bugs": [], "bugs_path": null, "data": "$state/n$1"}
END
}

down() {
    for i in $nodes; do
        pids=$(ip netns pids "example-n$i" 2>/dev/null || true)
        # shellcheck disable=SC2086
        [ -z "$pids" ] || kill $pids
        ip netns del "example-n$i" 2>/dev/null || true
    done
    ip netns del example-switch 2>/dev/null || true
    rm -rf "$state"
}

case "${1:-}" in
up) up ;;
down) down ;;
*) echo "usage: network.sh up|down" >&2; exit 2 ;;
esac
