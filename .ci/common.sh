# Set-up and stages shared by .ci/run and .ci/full. Needs root on Debian, Python 3.14, Go and micromamba.
set -euo pipefail
unset PYTHONDONTWRITEBYTECODE  # tests start thousands of Python processes, and each would compile its modules again
export PIP_COMPILE=0  # most installed modules are never imported
export DEBIAN_FRONTEND=noninteractive

scratch=$(mktemp -d)
export SEATRIAL_CI_RECORD="$scratch/pytest.json"
failed=0
summary=()

finish() {
  local code=$?
  if [ -e "$scratch/retried" ]; then
    echo "== tests that needed their retry"
    cat "$scratch/retried"
  fi
  rm -rf "$scratch"
  printf '%s\n' "== stages" "${summary[@]}" "== total: $((SECONDS / 60)) min $((SECONDS % 60)) s"
  exit $((code ? code : failed))
}
trap finish EXIT
# pytest handles these signals itself, after which bash would go on to the next stage.
trap 'exit 130' INT
trap 'exit 143' TERM

# stage COMMAND...: run and time a command. A failure fails the job, but later stages still run.
stage() {
  local began=$SECONDS result=ok
  echo "== $*"
  set +e
  (set -e; "$@")  # not in a condition, where bash would ignore -e
  [ $? = 0 ] || { result=FAILED; failed=1; }
  set -e
  summary+=("$(printf '%5d s  %-6s  %s' $((SECONDS - began)) "$result" "$*")")
}

# required COMMAND...: run a set-up stage, and end the job if it fails.
required() {
  stage "$@"
  [ "$failed" = 0 ] || exit 1
}

apt_install() {
  apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

install_packages() {
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "CI installs Debian packages and needs root; elsewhere, run 'pytest tests'" >&2
    return 1
  fi
  apt-get update -qq
  apt_install docker.io tini nftables iproute2 util-linux e2fsprogs binutils gcc libc6-dev musl-tools csh user-mode-linux \
    gcc-aarch64-linux-gnu binutils-aarch64-linux-gnu libc6-dev-arm64-cross \
    chromium chromium-driver containerd runc containernetworking-plugins openssl prometheus prometheus-alertmanager \
    etcd-server litecoind nats-server prometheus-pushgateway redis-server
  for pair in ssh:openssh-client node:nodejs kubectl:kubernetes-client systemctl:systemd; do
    command -v "${pair%:*}" >/dev/null || apt_install "${pair#*:}"
  done
  # OpenSSH's server is only unpacked: installing it would set one up for this machine.
  local sshd="${SEATRIAL_SSHD:-${TMPDIR:-/tmp}/seatrial-sshd}"
  mkdir -p "$sshd"
  cd "$sshd"
  apt-get download -qq openssh-server libwrap0
  for package in *.deb; do dpkg-deb -x "$package" .; done
}

make_venv() {
  "$1" -m venv "$2"
  "$2/bin/pip" install -q -c constraints.txt -e '.[dev]'
}

# run_tests VENV ARGUMENT...: run pytest, then apply the retry and skip policy of tests/ci.
run_tests() {
  local code=0
  "$1/bin/pytest" -q "${@:2}" || code=$?
  "$1/bin/python" -m tests.ci "$code"
}

install_all() {
  make_venv python3 .venv &  # pip and apt each use one core
  local pip=$!
  (install_packages)
  wait "$pip"
}

set_up() {
  required install_all
  required python3 -m tests.cluster build ${SEATRIAL_CLUSTER_ARCHIVE:+"$SEATRIAL_CLUSTER_ARCHIVE"}
  required python3 -m tests.networks build docker-compose helm porcupine
}
