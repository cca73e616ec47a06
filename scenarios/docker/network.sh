#!/bin/sh
# Starts a network for the docker driver: devnet nodes in containers, with the names and labels that Compose
# gives to service 'validator' of project 'example'. Usage: `network.sh up [COUNT]` or `network.sh down`.
# Set PYTHON to an interpreter that has Seatrial installed. DOCKER_HOST and Docker contexts apply as usual.
set -eu
project=${PROJECT:-example}
image=localhost/seatrial:1
label=com.docker.compose

up() {
    docker image inspect $image >/dev/null 2>&1 || "${PYTHON:-python3}" -m runner.devnet.image | docker load
    docker network create --label $label.project="$project" "$project" >/dev/null
    i=0
    while [ $i -lt "$1" ]; do
        i=$((i + 1))
        node $i "$1" >/dev/null
    done
    echo "$1 nodes are running; 'docker logs $project-validator-1' shows the first node's log"
}

node() {
    docker run --detach --name "$project-validator-$1" --network "$project" --restart unless-stopped \
        --label $label.project="$project" --label $label.service=validator --label $label.container-number="$1" \
        $image python3 -m runner.devnet.hosted "$project-validator-{1..$2}" --layer 0.5
}

down() {
    docker ps --all --quiet --filter label=$label.project="$project" | xargs -r docker rm --force --volumes >/dev/null
    docker network rm "$project" >/dev/null
}

case "${1:-}" in
up) up "${2:-5}" ;;
node) node "$2" "${3:-5}" ;;
down) down ;;
*) echo "usage: network.sh up [COUNT] | node NUMBER [COUNT] | down" >&2; exit 2 ;;
esac
