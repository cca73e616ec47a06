"""geth with Clique: a trial holds if the signers converge; otherwise it is violated and lists their heads.

The nodes' logs determine which verdict is correct.
"""

import re
import shutil
from collections.abc import Iterator
from datetime import datetime
from itertools import pairwise

import pytest

from tests.networks.conftest import needs, verdicts
from tests.networks.preset_facts import changed, promised
from tests.system.conftest import ROOT, Trial

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
    needs("geth"),
]
SCENARIOS = ROOT / "scenarios" / "geth"
BLOCK = re.compile("Imported new chain segment|Successfully sealed new block")
ON_WRITES = ("no lost write", "no duplicate write")
WAITS_S = 10.0
"""A chain with a block every 2 s that had none for so long before the end is stuck."""
SKEW_S = 1800.0
"""Clocks that a fault moves by an hour stand in the logs as well."""
LEFT_S = 40.0
"""Upper bound on a fault plus its recovery: a node without a block for this long has fallen behind."""


def times(lines: list[str]) -> Iterator[datetime]:
    """Return the timestamps of the lines that have one."""
    for line in lines:
        if found := re.search(r"\[(\d\d-\d\d\|\d\d:\d\d:\d\d\.\d\d\d)\]", line):
            yield datetime.strptime("2000-" + found[1], "%Y-%m-%d|%H:%M:%S.%f")


def stuck(live: Trial) -> bool:
    """Whether no signer had a new block for long before the end, or one had none for very long."""
    last, longest = [], 0.0
    for name in ("g1", "g2", "g3", "g4"):
        lines = (live.directory / "logs" / f"{name}.log").read_text().splitlines()
        blocks = [*times([line for line in lines if BLOCK.search(line)]), max(times(lines))]
        waits = [(b - a).total_seconds() for a, b in pairwise(blocks)]
        last.append(waits[-1])
        longest = max(longest, *(wait for wait in waits if wait < SKEW_S))
    return min(last) > WAITS_S or longest > LEFT_S


def agrees_with_the_logs(live: Trial) -> None:
    """Compare the result with the logs.

    If signers connect late, that precedes the first fault and nothing is judged.
    """
    ended = live.end(240)
    if not stuck(live):
        assert ended.code == 0, str(ended)
        return
    assert ended.code == (1 if live.events("steady") else 3), str(ended)
    reasons = " ".join(ended.verdict["reasons"])
    assert re.search(
        r"head differs at height \d+: g\d.* ha(s|ve) (0x|[0-9a-f]{8})|g\d is at height \d+, \d+ behind",
        reasons,
    )
    assert "height did not rise" in reasons


def test_verdict_matches_the_node_logs_when_a_signer_is_killed(trial):
    agrees_with_the_logs(trial(SCENARIOS / "f.yaml", "--json"))


@pytest.mark.parametrize("name", ["halves", "f-plus-one", "clock"])
def test_shipped_scenario_gives_its_documented_verdict(trial, name):
    agrees_with_the_logs(trial(SCENARIOS / f"{name}.yaml", "--json"))


def test_accepted_transactions_are_included_once_unless_the_chain_is_stuck(trial):
    live = trial(SCENARIOS / "load.yaml", "--json")
    ended = live.end(290)
    found = verdicts(ended)
    assert ended.code != 0 if stuck(live) else [found[name][0] for name in ON_WRITES] == ["held", "held"], (
        str(ended)
    )


DEVELOPER = """seatrial: 1
network:
  driver: local
  observe: geth
  nodes:
    names: g
    count: 1
    run: [geth, --dev, --dev.period, 1, --datadir, $data, --http, --ipcdisable, --nodiscover, --port, 0]
    ready: {port: 8545}
limits: {hit: 100%}
timeline: [{at: 1s, for: 1s, clock: {of: g1, offset: +1s}, name: skew}]
expect: [{after: skew, within: 50s, that: finalized >= 32}]
"""


def test_every_preset_fact_tracks_changes_in_the_network(trial, tmp_path):
    """Clique never finalizes, so a developer chain, which finalizes every 32 blocks, is run too."""
    path = tmp_path / "developer.yaml"
    path.write_text(DEVELOPER)
    found: set[str] = set()
    for scenario in (path, SCENARIOS / "f.yaml"):
        live = trial(scenario, "--json")
        live.end(240)
        found |= changed(live)
    assert found | {"beacon_parent"} == promised("geth")  # neither chain has beacon nodes


def test_unlocked_accounts_send_transactions_that_are_included(trial, tmp_path):
    folder = shutil.copytree(SCENARIOS, tmp_path / "geth")
    (folder / "unlocked.yaml").write_text(
        "seatrial: 1\nnetwork: network.yaml\nworkload: {send: geth, rate: 4/s}\n"
        "timeline: [{at: 1s, for: 4s, clock: {of: g1, offset: +200ms}}]\n"
        "expect: [{always: [nothing_lost, nothing_twice]}]\n"
    )
    ended = trial(folder / "unlocked.yaml", "--json").end(290)
    assert ended.code == 0, str(ended)
