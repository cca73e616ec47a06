"""Redis: writes acknowledged by an isolated primary are lost, as its documentation states."""

import re

import pytest

from tests.networks.conftest import needs, verdicts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(240),
    needs("redis-server"),
]


def test_isolated_primary_loses_acknowledged_writes(trial):
    ended = trial(ROOT / "scenarios/redis/primary.yaml", "--allow-exec", "--json").end(180)
    assert ended.code == 1, str(ended)
    verdict, reason = verdicts(ended)["no lost write"]
    assert verdict == "violated"
    assert re.search(r"n[0-9]{9}, acknowledged by r[123] at [0-9.]+ s, is missing at r1, r2, r3", reason)
