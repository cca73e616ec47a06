#!/usr/bin/env bash
# Builds three releases of the chain where Seatrial finds them. Needs Go, and about ten minutes on two cores.
set -euo pipefail
programs=${SEATRIAL_PROGRAMS:-${XDG_CACHE_HOME:-$HOME/.cache}/seatrial/programs}
mkdir -p "$programs"
programs=$(cd "$programs" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$(dirname "$0")/chain"

# build VERSION LINKER_FLAGS [GO_FLAGS...]
build() {
  local flags="-s -w -X github.com/cosmos/cosmos-sdk/version.Version=v$1 $2"
  CGO_ENABLED=0 go build -buildvcs=false -ldflags "$flags" -o "$programs/chaind-$1" "${@:3}" .
  echo "$programs/chaind-$1"
}

build 0.53 "-X main.upgrade=next"
build 0.53-broken "-X main.upgrade=next -X main.defect=clock"

# The old release differs only in the SDK and its upgrade module, so the other packages are compiled once.
cp go.mod go.sum "$scratch"
go mod edit -replace github.com/cosmos/cosmos-sdk=github.com/cosmos/cosmos-sdk@v0.50.14 \
  -replace cosmossdk.io/x/upgrade=cosmossdk.io/x/upgrade@v0.1.4 "$scratch/go.mod"
build 0.50 "" -mod=mod -modfile "$scratch/go.mod"
