"""A live gate's manifest records its programs and signer, and passes verification."""

import hashlib
import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.system.conftest import COMMAND, ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(300)]

BUILT_IN = """seatrial: 2
name: split
network: {driver: local, nodes: {count: 4, use: devnet, layer: 200ms}}
timeline: [{at: 1s, for: 2s, partition: halves, name: split}]
expect:
  - {before: faults, that: connected}
  - {after: split, within: 8s, hold: 1s, that: [connected, {agree: head}]}
  - {always: {no_conflict: finalized}}
"""
OWN = """seatrial: 2
name: own
network:
  driver: local
  setup: {run: [cp, node.txt, node.sh]}
  nodes: {count: 3, run: [sh, node.sh]}
timeline: [{at: 1s, for: 1s, kill: n1, name: crash}]
expect:
  - {before: faults, that: up}
  - {after: crash, within: 8s, that: up}
"""
GATE = """seatrial: 1
gate: small
scenarios: [{file: split.yaml}, {file: own.yaml}]
undisturbed: 1
brief: true
"""


def seatrial(folder, *arguments):
    return subprocess.run(
        [*COMMAND, *arguments],
        cwd=folder, env={**os.environ, "PYTHONPATH": str(ROOT)}, capture_output=True, text=True, check=False,
    )  # fmt: skip


def test_signed_gate_manifest_verifies_and_detects_tampering(tmp_path):
    files = {"split.yaml": BUILT_IN, "own.yaml": OWN, "gate.yaml": GATE, "node.txt": "exec sleep 600\n"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True)
    done = seatrial(tmp_path, "gate", "gate.yaml", "--sign", "key")
    assert done.returncode == 0, done.stdout + done.stderr
    (folder,) = (tmp_path / "runs").iterdir()
    checked = seatrial(tmp_path, "verify", str(folder), "--json")
    assert checked.returncode == 0, checked.stdout + checked.stderr
    report = json.loads(checked.stdout)
    assert report["signed"]["key"].startswith("ED25519 key SHA256:")
    programs = {Path(p["name"]).name: p for p in report["evidence"]["programs"]}
    script = hashlib.sha256(b"exec sleep 600\n").hexdigest()
    assert (programs["node.sh"]["sha256"], programs["node.sh"]["runs"]) == (script, 2), "set-up made it"
    assert programs.keys() > {"sh"}
    assert [m["name"] for m in report["evidence"]["machines"]] == [os.uname().nodename]
    run = next((folder / "trials").iterdir())
    with (run / "journal.jsonl").open("a") as journal:
        journal.write('{"t": 1e6, "event": "progress", "text": "later"}\n')
    changed = seatrial(tmp_path, "verify", str(folder))
    assert (changed.returncode, changed.stdout.splitlines()[0]) == (
        1,
        f"trials/{run.name}/journal.jsonl: changed",
    )
