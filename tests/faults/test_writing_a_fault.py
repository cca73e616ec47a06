"""The documented examples of a new fault: put into files, tested, planned from a scenario."""

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]

PLAN = """
from pathlib import Path
from runner.networks.base import describe_nodes
from runner.plan.changes import model_at as fold
from runner.plan.planner import make
from runner.plan.render.formats import text
from runner.scenario.loader import load


def test_scenario_with_a_custom_fault_loads_and_is_planned():
    loaded = load(Path(__file__).with_name("deaf.yaml"))
    assert loaded.scenario is not None, loaded.problems
    plan = make(loaded.scenario, describe_nodes(loaded.scenario.network), 1)
    [deaf] = plan.occurrences[0].chosen.targets
    model = fold(plan, 5)
    assert all(model.is_cut(n, deaf) and not model.is_cut(deaf, n) for n in model.nodes if n != deaf)
    assert "deaf: deafen {pick: 1}" in text(plan)
"""

CONDITION = """
from faults.conditions.largest_packet import LargestPacket
from faults.model import NetworkModel


def test_custom_conditions_merge_in_the_model_and_round_trip_through_its_description():
    model = NetworkModel(("n1", "n2"))
    for size in (1400, 1280, 1500):
        model = model.with_nodes(["n1"], LargestPacket(size))
    told = model.describe()
    assert told == {"largest_packet": {"n1": 1280}}
    assert NetworkModel.from_description(model.nodes, told) == model
"""


def test_documented_custom_fault_examples_work(tmp_path):
    text = (ROOT / "docs/plugins.md").read_text().partition("## Custom faults")[2]
    text += (ROOT / "docs/contributing/writing-a-fault.md").read_text()
    module, test, scenario, condition = re.findall(r"```(?:python|yaml)\n(.*?)```", text, re.DOTALL)
    own = tmp_path / "faults"
    own.mkdir()
    (own / "deafen.py").write_text(module)
    (own / "conditions").mkdir()
    (own / "conditions" / "largest_packet.py").write_text(condition)
    (tmp_path / "deaf.yaml").write_text(scenario)
    (tmp_path / "test_deafen.py").write_text(test)
    (tmp_path / "test_deaf_plan.py").write_text(PLAN)
    (tmp_path / "test_condition.py").write_text(CONDITION)
    (tmp_path / "conftest.py").write_text(
        f"import faults, faults.conditions\nfaults.__path__.append({str(own)!r})\n"
        f"faults.conditions.__path__.append({str(own / 'conditions')!r})\n"
    )
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    ran = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", str(tmp_path)],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": os.pathsep.join([str(ROOT), str(ROOT / "tests" / "faults")])},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert "3 passed" in ran.stdout
