"""A register workload through ``program``: whole trials, the report and the exported history."""

import sys
from pathlib import Path

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]
STORE = Path(__file__).with_name("register_store.py")


@pytest.mark.core("a store per node")
@pytest.mark.parametrize(
    ("folder", "code"), [("shared", 0), ("$name", 1)], ids=["one store", "a store per node"]
)
def test_register_workload_through_a_client_program_detects_a_non_linearizable_store(
    trial, tmp_path, folder, code
):
    file = tmp_path / "register.yaml"
    file.write_text(f"""
seatrial: 1
network: {{driver: local, nodes: {{count: 2, run: [sleep, '600']}}}}
workload: {{send: {{program: [{sys.executable}, {STORE}, {tmp_path}/{folder}]}}, register: {{}}, rate: 40/s}}
timeline: [{{at: 1s, for: 1s, pause: n2}}]
expect:
  - {{before: faults, hold: 2s, that: {{serves: {{latency: 100ms}}}}}}
  - {{always: linearizable}}
""")
    live = trial(file, "--json", "--allow-exec")
    ended = live.end(100)
    assert ended.code == code, str(ended)
    assert ("non-linearizable key" in (live.directory / "report.html").read_text()) == bool(code)
    exported = seatrial("export", str(live.directory))
    assert exported.out.count(":type :invoke") == ended.verdict["workload"]["load"]["sent"]
