"""The shipped upgrade gates launch a real release, and refuse a deliberately broken one."""

import json
import shutil

import pytest

from runner.networks.program_lookup import path
from runner.records import exit_codes
from tests.system.conftest import ROOT, seatrial

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(900),
]
PROGRAMS = {
    "cosmos": ("chaind-0.50", "chaind-0.53", "chaind-0.53-broken"),
    "etcd": ("etcd-3.5.30", "etcd-3.6.18"),
}


def gate(example, out, *options):
    if missing := [program for program in PROGRAMS[example] if not shutil.which(program, path=path())]:
        pytest.skip(f"not installed: {', '.join(missing)}; '.ci/full networks' installs them")
    file = ROOT / "scenarios" / example / "gate.yaml"
    return seatrial("gate", str(file), "--out", str(out), "--json", *options, within_s=800)


@pytest.mark.parametrize("example", PROGRAMS)
def test_gate_launches_the_real_release(example, tmp_path):
    ended = gate(example, tmp_path)
    assert ended.code == exit_codes.HELD, str(ended)


@pytest.mark.parametrize(
    ("example", "release", "predicate"),
    [("cosmos", "chaind-0.53-broken", "no_conflict"), ("etcd", "./broken-release.sh", "available")],
)
def test_gate_refuses_the_broken_release(example, release, predicate, tmp_path):
    ended = gate(example, tmp_path, "--param", f"new={release}")
    assert ended.code == exit_codes.VIOLATED, str(ended)
    verdict = json.loads(max(tmp_path.glob("*/trials/*/verdict.json")).read_text())
    causes = [cause["condition"] for one in verdict["expectations"] for cause in one.get("causes", ())]
    assert any(predicate in cause for cause in causes)
