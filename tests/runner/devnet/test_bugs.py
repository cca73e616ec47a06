"""Each known devnet bug misbehaves in a simulation that the correct devnet passes.

User-supplied bug files are validated.
"""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from runner.devnet.bugs import as_json, build, catalogue
from runner.devnet.config import BadConfig, Config
from runner.devnet.core import Core
from runner.devnet.simulation import Simulation

pytestmark = [pytest.mark.long, pytest.mark.full]

# An example of a user-defined bug.
MINE = """
from runner.devnet.bugs import bug
from runner.devnet.core import Core

@bug(name="mine", about="It never acks.", caught_by="mine.yaml", expectation="connected", reason_has="x")
class Mine(Core):
    def ack(self, phase):
        pass
"""


def cut(simulation: Simulation, *sides: list[str], seconds: float = 8.0) -> None:
    simulation.partition(*sides)
    simulation.run(simulation.t + seconds)
    simulation.heal()


def halves(s: Simulation) -> None:
    cut(s, s.names[:4], s.names[4:])


def thirds(s: Simulation) -> None:
    cut(s, s.names[:3], s.names[3:6], s.names[6:])


def alone(s: Simulation) -> None:
    cut(s, s.names[:1], s.names[1:])


def restart(names: slice):
    def fault(s: Simulation) -> None:
        s.run(8.0)
        s.kill(*s.names[names])
        s.run(12.0)
        s.start(*s.names[names])

    return fault


def clocks(s: Simulation) -> None:
    for offset in (30.0, 0.0):
        for name in ("v3", "v4"):
            s.clock(name, offset)
        s.run(s.t + 8.0)


def pause(s: Simulation) -> None:
    s.pause("v1", "v2", "v3")
    s.run(s.t + 10.0)
    s.resume("v1", "v2", "v3")


def upgrade(s: Simulation) -> None:
    """Four of nine are of a newer version: neither part has a quorum alone."""
    for name in s.names[:4]:
        s.kill(name)
        s.machines[name].config = replace(s.machines[name].config, version="v2")
        s.start(name)
        s.run(s.t + 2.0)
    s.run(s.t + 4.0)


def change_version(s: Simulation, version: str, seconds: float) -> None:
    s.kill(*s.names)
    for machine in s.machines.values():
        machine.config = replace(machine.config, version=version)
    s.start()
    s.run(s.t + seconds)


def rollback(s: Simulation) -> None:
    change_version(s, "v2", 4.0)
    change_version(s, "v1", 0.0)


def interrupted_migration(s: Simulation) -> None:
    change_version(s, "v2", 0.2)
    change_version(s, "v2", 0.0)


def paid(s: Simulation, seconds: float, *, per_step: int = 1) -> None:
    """Transactions are sent all the time."""
    end = s.t + seconds
    while s.t < end:
        for name in s.names:
            for number in range(per_step):
                s.submit(name, f"{name} {s.t:.2f} {number}")
        s.run(s.t + 0.1)


def paid_in_halves(s: Simulation) -> None:
    s.partition(s.names[:4], s.names[4:])
    paid(s, 8.0)
    s.heal()
    paid(s, 4.0)


def paid_and_restarted(s: Simulation) -> None:
    paid(s, 3.95)
    s.kill(*s.names[:2])
    paid(s, 6.0)
    s.start(*s.names[:2])
    paid(s, 2.0)


def boot_node_down(s: Simulation) -> None:
    s.kill("v1")
    s.run(s.t + 4.0)


def facts(s: Simulation) -> list[dict]:
    return [s.facts_or_empty(name) for name in s.names if s.machines[name].core is not None]


def parted(s: Simulation) -> bool:
    near: dict[str, set[str]] = {name: {name} for name in s.names if s.machines[name].core is not None}
    for edge in s.edges():
        a, b = edge
        together = near[a] | near[b]
        for name in together:
            near[name] = together
    return any(len(seen) < len(near) for seen in near.values())


def degrees_fell(s: Simulation) -> bool:
    return len(s.edges()) < 36


def heads_differ(s: Simulation) -> bool:
    heights = [one["height"] for one in facts(s)]
    heads = {tuple(one["recent"][0]) for one in facts(s)}
    return max(heights) - min(heights) > 3 or len(heads) > 2 or finality_stalls(s)


def finality_stalls(s: Simulation) -> bool:
    before = max(one["finalized"][0] for one in facts(s))
    s.run(s.t + 3.0)
    return min(one["finalized"][0] for one in facts(s)) <= before


def states_differ(s: Simulation) -> bool:
    """Compare the ledgers' states at one height, since the simulation stops nodes at different heights."""
    states_by_height: dict[int, set[str]] = {}
    for one in facts(s):
        states_by_height.setdefault(one["finalized"][0], set()).add(one["state"])
    return any(len(states) > 1 for states in states_by_height.values())


def logged_future(s: Simulation) -> bool:
    return any("accepted block from the future" in text for m in s.machines.values() for _, text in m.log)


def silent(s: Simulation) -> bool:
    return not all(facts(s))


def crashed(s: Simulation) -> bool:
    return any(m.crashed for m in s.machines.values())


def lost(s: Simulation) -> bool:
    return bool(s.lost())


def doubled(s: Simulation) -> bool:
    return bool(s.duplicated())


def conflict(s: Simulation) -> bool:
    return bool(s.conflicts)


def went_back(s: Simulation) -> bool:
    return bool(s.backs)


def unsynced(s: Simulation) -> bool:
    return not all(one["synced"] for one in facts(s))


def panicked(s: Simulation) -> bool:
    return any("panicked" in text for machine in s.machines.values() for _, text in machine.log)


def one_down(s: Simulation) -> None:
    s.kill("v9")


SHOWN = {
    "accepts-before-storing": (paid_and_restarted, lost),
    "accepts-the-future": (clocks, logged_future),
    "applies-twice": (paid_and_restarted, doubled),
    "backs-off-too-far": (halves, parted),
    "bans-for-ever": (alone, degrees_fell),
    "corrupts-its-state": (restart(slice(0, 2)), states_differ),
    "counts-only-the-present": (thirds, conflict),
    "crashes-on-clock-jump": (clocks, crashed),
    "finality-goes-back": (restart(slice(0, 2)), went_back),
    "finalizes-without-quorum": (halves, conflict),
    "forgets-peers": (halves, parted),
    "forks-for-ever": (halves, heads_differ),
    "halts-late": (one_down, finality_stalls),
    "hangs-after-heal": (halves, silent),
    "has-no-way-back": (rollback, finality_stalls),
    "keeps-skewed-clock": (clocks, degrees_fell),
    "loses-its-disk": (restart(slice(0, 9)), went_back),
    "loses-transactions": (paid_in_halves, lost),
    "migrates-halfway": (interrupted_migration, crashed),
    "never-syncs": (alone, heads_differ),
    "panics-in-a-thread": (halves, panicked),
    "refuses-newer": (upgrade, finality_stalls),
    "stalls-when-paused": (pause, finality_stalls),
    "stays-unsynced": (restart(slice(0, 2)), unsynced),
    "trusts-the-boot-node": (boot_node_down, parted),
}


def trial(bugs: list[str], fault) -> Simulation:
    only_boot = fault is boot_node_down
    peers = (lambda name: [] if name == "v1" else ["v1"]) if only_boot else None
    s = Simulation(9, bugs=bugs, peers=peers)
    s.start()
    s.run(4.0)
    assert not s.conflicts
    assert min(s.facts(name)["finalized"][0] for name in s.names) >= 2, (
        "a bug must not show before a fault does"
    )
    fault(s)
    s.run(s.t + 6.0)
    return s


def test_every_shipped_bug_has_a_test_case():
    assert set(catalogue()) == set(SHOWN)


@pytest.mark.parametrize("name", SHOWN)
def test_each_built_in_bug_causes_its_expected_symptom_in_a_simulated_network(name):
    fault, shows = SHOWN[name]
    assert shows(trial([name], fault))


@pytest.mark.parametrize("fault", dict.fromkeys(fault for fault, _ in SHOWN.values()))
def test_correct_network_shows_no_bug_symptom(fault):
    s = trial([], fault)
    for other, shows in SHOWN.values():
        if other is fault:
            assert not shows(s)


def test_json_bug_list_is_complete_and_sorted():
    listed = as_json()["bugs"]
    assert len(listed) >= 10
    for one in listed:
        assert set(one) == {"name", "about", "caught_by", "expectation", "reason_has"}
        assert all(one.values())
        assert one["caught_by"].startswith("scenarios/devnet/")
    assert [one["name"] for one in listed] == sorted(one["name"] for one in listed)


def config(bugs, path=None) -> Config:
    return Config("v1", "", {}, {"v1": 1.0}, 0.0, 1.0, "", bugs=tuple(bugs), bugs_path=path)


def test_enabling_a_bug_overrides_the_corresponding_method_of_the_node_core():
    assert build(config([])) is Core
    both = build(config(["never-syncs", "forgets-peers"]))
    assert both.catch_up is catalogue()["never-syncs"].core.catch_up
    assert both.missing is catalogue()["forgets-peers"].core.missing


def test_unknown_bug_is_rejected_with_the_valid_names():
    with pytest.raises(BadConfig, match="unknown bug 'no-such'; expected one of accepts-before-storing, "):
        build(config(["no-such"]))


def test_custom_bug_folder_can_be_loaded_repeatedly(tmp_path):
    (tmp_path / "mine.py").write_text(MINE)
    for _ in range(2):
        assert "mine" in catalogue(str(tmp_path))
    assert "mine" not in catalogue()
    assert build(config(["mine"], str(tmp_path))).__name__ == "Mine"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("def broken(:", "SyntaxError"),
        ("1 / 0", "ZeroDivisionError"),
        ("x = 1", "the file declares no bug: decorate a subclass of Core with @bug(…)"),
        ("raise SystemExit(3)", "SystemExit"),
        (MINE.replace('"mine"', '"never-syncs"'), "duplicate bug name 'never-syncs'"),
        (MINE.replace("about=", "abot="), "TypeError"),
    ],
)
def test_broken_bug_file_gives_a_one_line_error(tmp_path, text, message):
    (tmp_path / "mine.py").write_text(text)
    with pytest.raises(BadConfig) as raised:
        catalogue(str(tmp_path))
    assert message in str(raised.value)
    assert "mine.py" in str(raised.value)
    assert "\n" not in str(raised.value)


def test_missing_bug_folder_is_rejected(tmp_path):
    with pytest.raises(BadConfig, match="does not exist"):
        catalogue(str(tmp_path / "none"))


@pytest.mark.parametrize("seed", [10, 23, 26])
def test_finalizes_without_quorum_bug_does_not_stop_briefly_paused_nodes_from_finalizing(seed):
    rng = random.Random(seed)
    s = Simulation(9, bugs=["finalizes-without-quorum"], seed=seed)
    s.delay_s = (0.001, 0.1)
    s.start()
    # Some nodes get no CPU time while the others finalize their first block.
    late = rng.sample(s.names, 3)
    s.run(rng.uniform(1.3, 2.6))
    s.pause(*late)
    s.run(s.t + rng.uniform(0.2, 0.9))
    s.resume(*late)
    s.run(9.0)
    assert all(s.facts(name)["finalized"][0] > 0 for name in s.names)
