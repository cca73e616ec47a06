"""A trial on real containers that have the names and labels of a Kurtosis enclave."""

from __future__ import annotations

import uuid
from pathlib import Path

import pytest

from runner.records.journal import Reader
from tests.builders.enclaves import participants
from tests.dockerd import IMAGE, engine
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.full, pytest.mark.root, pytest.mark.timeout(300)]

CLIENT = """
import http.server, sys
class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"synced": true}')
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Api).serve_forever()
"""
SCENARIO = """
seatrial: 1
name: enclave
network:
  driver: docker
  enclave: ENCLAVE
  participants: {of: [el, cl, vc], label: ethereum-package.node-index}
  nodes:
    - {group: el, find: {name: el-*}}
    - group: cl
      find: {labels: {ethereum-package.client-type: beacon}}
      ready: {http: "http://$address:$port_http/", within: 2m}
      observe: {http: /, ports: {http: 5052}, timeout: 5s, facts: {synced: synced}}
    - {group: vc, find: {labels: {ethereum-package.client-type: validator}}}
limits: {lose_quorum: true}
timeline:
  - {at: 0s, for: 3s, partition: halves, name: split}
  - {at: 4s, for: 2s, kill: {of: cl, participant: 2}, name: crash}
expect:
  - {after: crash, within: 60s, hold: 1s, that: {is: synced, of: cl}}
"""


@pytest.fixture
def enclave(monkeypatch, tmp_path):
    """Two participants. The name is unique, and Docker chooses a free subnet."""
    docker, name = engine(), f"enclave-{uuid.uuid4().hex[:12]}"
    monkeypatch.setenv("DOCKER_HOST", docker.host)
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    services = participants(name, ["teku", "prysm"])
    try:
        docker.docker("network", "create", f"kt-{name}")
        for container, labels in services:
            options = [f"--label={key}={value}" for key, value in labels.items()]
            command = ["python3", "-c", CLIENT, "3500" if "-prysm-" in container else "4000"]
            docker.docker(
                "run", "--detach", f"--name={container}", f"--network=kt-{name}", *options, IMAGE, *command
            )
        yield name
    finally:
        docker.docker("rm", "--force", *(container for container, _ in services), check=False)
        docker.docker("network", "rm", f"kt-{name}", check=False)


def test_partition_splits_whole_participants_and_a_crash_targets_one_client(enclave: str, tmp_path: Path):
    file = tmp_path / "enclave.yaml"
    file.write_text(SCENARIO.replace("ENCLAVE", enclave))
    done = seatrial("run", str(file), "--brief", "--out", str(tmp_path / "runs"), within_s=200)
    assert done.code == 0, done.out + done.err
    (journal,) = (tmp_path / "runs").glob("2*/journal.jsonl*")
    steps = {event["step"]: event for event in Reader(journal) if event["event"] == "step"}
    assert sorted(map(sorted, steps["split"]["sides"].values())) == [
        ["cl-1-teku-geth", "el-1-geth-teku"],
        ["cl-2-prysm-geth", "el-2-geth-prysm", "vc-2-geth-prysm"],
    ]
    assert steps["crash"]["targets"] == ["cl-2-prysm-geth"]
