"""The line that ``probe`` suggests for a chain without the tag ``finalized``."""

import json
import sys

import pytest

from tests.system import instant_chain
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(300)]

LINE = (
    "{rpc: eth_getBlockByNumber, params: [latest, false], http: /rpc, ports: {http: 9650}, "
    "facts: {finalized: [number, hash]}}"
)


def scenario_file(folder, line, defect="none"):
    (file := folder / "instant.yaml").write_text(f"""
seatrial: 2
network:
  driver: local
  nodes: {{count: 3, run: [{sys.executable}, -I, {instant_chain.__file__}, $data, {defect}]}}
  observe: [{{use: evm, http: /rpc, ports: {{http: 9650}}}}, {line}]
  waive: {{check: connected, reason: the nodes follow the clock}}
timeline: [{{for: 1s, kill: n1}}]
""")
    return str(file)


def test_probe_suggests_a_line_that_it_then_accepts(tmp_path):
    requests = json.loads(seatrial("probe", scenario_file(tmp_path, ""), "--json").out)["requests"]
    assert [one["outcome"].endswith(LINE) for one in requests if not one["ok"]] == [True] * 3
    done = seatrial("probe", scenario_file(tmp_path, LINE))
    assert done.code == 0, done


@pytest.mark.parametrize(
    ("defect", "check"), [("none", ""), ("conflict", "no_conflict"), ("rollback", "never_back")]
)
def test_the_line_enables_the_safety_checks(tmp_path, defect, check):
    done = seatrial("run", scenario_file(tmp_path, LINE, defect), "--json", "--out", str(tmp_path / "runs"))
    assert done.code == bool(check), done
    results = json.loads(done.out)["expectations"]
    assert {cause["condition"] for one in results for cause in one.get("causes", ())} == {check} - {""}
