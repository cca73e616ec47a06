#!/usr/bin/env bash
# Installs releases of etcd, NATS, CometBFT, Consul, ZooKeeper and PySyncObj where Seatrial finds them. Needs no root.
# Consul comes from conda-forge, ZooKeeper from Maven Central and PySyncObj from PyPI. For the others, the script
# unpacks Debian's package if it has the exact version, and otherwise builds the Go module.
set -euo pipefail
programs=${SEATRIAL_PROGRAMS:-${XDG_CACHE_HOME:-$HOME/.cache}/seatrial/programs}

usage() {
  echo "usage: $0 NAME-VERSION...  (NAME is etcd, nats-server, cometbft, consul, zookeeper or pysyncobj; for example etcd-3.5.16)" >&2
  exit 2
}

# from_debian SUITE PACKAGE: unpack the program, using private package lists.
from_debian() {
  command -v apt-get >/dev/null || return 1
  local state=$scratch/$1 keys=/usr/share/keyrings/debian-archive-keyring.gpg mirror
  local apt=(apt-get -qq -o "Dir::State=$state" -o "Dir::Cache=$state" -o "Dir::Etc::SourceList=$state/sources.list"
    -o Dir::Etc::SourceParts=- -o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)")
  if [ ! -d "$state" ]; then
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    [ -n "$mirror" ] && mkdir -p "$state/lists/partial" || return 1
    echo "deb [signed-by=$keys] $mirror $1 main" >"$state/sources.list"
    "${apt[@]}" update || return 1
  fi
  "${apt[@]}" download "$2/$1" && dpkg-deb -x "$2_$version"-*.deb . && mv usr/*bin/"$name" . && "./$name" --version >/dev/null
}

from_go() {
  command -v go >/dev/null || { echo "$release is built from source: install Go" >&2; exit 1; }
  echo "building $release, which takes a few minutes" >&2
  case $name in
    nats-server) GOBIN=$PWD go install "github.com/nats-io/nats-server/v2@v$version" ;;
    cometbft) GOBIN=$PWD go install "github.com/cometbft/cometbft/cmd/cometbft@v$version" ;;
    etcd)  # 'go install' rejects this module's replace directives
      go mod init build
      go get "go.etcd.io/etcd/server/v3@v$version"
      go build -o etcd go.etcd.io/etcd/server/v3 ;;
  esac
}

from_conda() {
  command -v micromamba >/dev/null || { echo "$release comes from conda-forge: install micromamba" >&2; exit 1; }
  micromamba create -q -y -p "$PWD/environment" --override-channels -c conda-forge --no-deps "$name=$version" >&2
  cp "environment/bin/$name" .
}

# Download the server's JAR files, and write a script that starts it with a configuration file.
zookeeper_from_maven() {
  command -v mvn >/dev/null || { echo "$release comes from Maven Central: install Maven" >&2; exit 1; }
  local artifact
  for artifact in org.apache.zookeeper:zookeeper{,-jute}:"$version" org.slf4j:slf4j-{api,simple}:2.0.13 \
    io.dropwizard.metrics:metrics-core:4.1.12.1 org.xerial.snappy:snappy-java:1.1.10.5 commons-io:commons-io:2.17.0 \
    io.netty:netty-{handler,common}:4.1.115.Final; do
    mvn -q -B dependency:copy "-Dartifact=$artifact" "-DoutputDirectory=$programs/$release-jars" >&2
  done
  cat >zookeeper <<'SCRIPT'
#!/bin/sh
exec java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp "$0-jars/*" \
  org.apache.zookeeper.server.quorum.QuorumPeerMain "$@"
SCRIPT
  chmod +x zookeeper
}

# Install the library, and write a script that starts a Python which finds it.
pysyncobj_from_pypi() {
  python3 -m pip install -q --no-deps --target "$programs/$release-library" "pysyncobj==$version" >&2
  cat >pysyncobj <<'SCRIPT'
#!/bin/sh
PYTHONPATH=$0-library exec python3 "$@"
SCRIPT
  chmod +x pysyncobj
}

[ $# -gt 0 ] || usage
mkdir -p "$programs"
programs=$(cd "$programs" && pwd)
scratch=$(mktemp -d "$programs/building-XXXXXX")
trap 'rm -rf "$scratch"' EXIT
for release; do
  [[ $release =~ ^(etcd|nats-server|cometbft|consul|zookeeper|pysyncobj)-([0-9][0-9a-z.-]*)$ ]] || usage
  name=${BASH_REMATCH[1]} version=${BASH_REMATCH[2]}
  if [ ! -x "$programs/$release" ]; then
    mkdir "$scratch/$release"
    cd "$scratch/$release"
    case $release in
      etcd-3.4.23 | nats-server-2.9.10) suite=bookworm ;;
      etcd-3.5.16 | nats-server-2.10.27) suite=trixie ;;
      etcd-3.5.30 | nats-server-2.15.1) suite=forky ;;
      *) suite= ;;
    esac
    case $name in
      consul) from_conda ;;
      zookeeper) zookeeper_from_maven ;;
      pysyncobj) pysyncobj_from_pypi ;;
      *) { [ -n "$suite" ] && from_debian "$suite" "${name%-server}-server"; } || from_go ;;
    esac
    mv "$name" "$programs/$release"
  fi
  echo "$programs/$release"
done
