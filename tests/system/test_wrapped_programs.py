"""A wrapper script must not hide the release."""

import hashlib
import shutil

import pytest

from runner.campaigns.trial_identity import of_run
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]
SCENARIO = """seatrial: 2
network: {driver: local, nodes: {run: [sh, start.sh], ready: {log: ready}}}
expect: [{before: faults, that: up}]
"""


@pytest.mark.parametrize("start", ["exec", ""])
def test_program_with_a_computed_name_is_identified(tmp_path, start):
    node = shutil.copy(shutil.which("tail"), tmp_path / "node-2")
    (tmp_path / "greeting").write_text("ready\n")
    (tmp_path / "start.sh").write_text(f"sleep 99 &\n{start} ./node-$((1 + 1)) -f greeting\nexit 1\n")
    (tmp_path / "s.yaml").write_text(SCENARIO)
    seatrial("run", str(tmp_path / "s.yaml"), "--out", str(tmp_path / "out"), "--json")
    programs = of_run(next(tmp_path.glob("out/*/verdict.json")).parent).programs
    assert [one.sha256 for one in programs if one.child] == [hashlib.sha256(node.read_bytes()).hexdigest()]
