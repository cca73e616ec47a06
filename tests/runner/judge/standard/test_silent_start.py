"""A node that restarts without a quorum may be silent. That excuses a gap, and only in a standard check."""

from random import Random

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, names
from tests.ci.marks import full
from tests.runner.judge.standard.test_first_try import QUERY

pytestmark = pytest.mark.long

NODES = names(4)
CUT = {"cuts": {"blocks": [NODES[:1], NODES[1:]], "cut": [[0, 1], [1, 0]]}}
OWN = {"name": "own", "always": {"never_back": "finalized"}, "missing": "10%"}


def verdicts(seed, behaviour):
    rng = Random(seed)
    killed, healed = rng.randint(11, 14), rng.randint(50, 60)
    responds = healed + 80 * (behaviour == "stays silent")

    def facts(t, node):
        if node != "n1" or t <= killed or (behaviour == "responds once" and 3 < t - killed < 5):
            return chain(t)
        if t < responds:
            return "timeout"
        return chain(3 if behaviour == "goes back" else t)

    journal = Journal(World(NODES, facts), responds + 5).split(10, healed, [NODES[:1], NODES[1:]])
    events = journal.kill(killed, killed + 1, ["n1"]).events()
    for event in events:
        if event["event"] == "model" and 10 < event["t"] < healed:
            event["state"] |= CUT
    for node in events[0]["nodes"]:
        node["group"] = "nodes"
    network = {"driver": "local", "nodes": {"count": 4, "run": ["x"]}, "observe": QUERY, "quorum": "2/3"}
    timeline = [
        {"for": "50s", "isolate": "n1", "name": "split"},
        {"for": "1s", "kill": "n1", "name": "crash"},
    ]
    loaded = load(
        {"seatrial": 2, "network": network, "recovery": "10s", "timeline": timeline, "expect": [OWN]}
    )
    results = {one.name: one.verdict for one in judge(loaded.scenario, events).expectations}
    return results["no rollback"], results["own"]


@pytest.mark.parametrize("seed", [0, full(1)])
@pytest.mark.parametrize(
    ("behaviour", "expected"),
    [
        ("healthy", ("held", "unknown")),
        ("goes back", ("violated", "violated")),
        ("responds once", ("held", "unknown")),
        ("stays silent", ("unknown", "unknown")),
    ],
)
def test_only_the_silence_until_the_heal_is_excused(seed, behaviour, expected):
    assert verdicts(seed, behaviour) == expected
