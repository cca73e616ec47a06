"""Nodes count as up once their readiness check passes, after every start."""

from __future__ import annotations

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

SLOW = "[sh, -c, 'sleep 1; echo I am there; touch $data/mine; exec python3 -m http.server -b 0.0.0.0 -d $data 8000']"


def network(ready: str, more: str = "") -> str:
    return f"{{names: n, count: 3, ready: {ready}, run: {SLOW}{more}}}"


def lives(live, node: str) -> list[str]:
    """Return a node's life-cycle events, without repetitions."""
    matching_events = [
        e["event"] for e in live.events() if e["event"] in ("started", "ready") and e["node"] == node
    ]
    assert all(e["up"] for e in live.events("ready"))
    return matching_events


@pytest.mark.parametrize("ready", ["{port: 8000}", "{log: I am there}", "{http: 'http://$address:8000/'}"])
def test_readiness_is_checked_again_after_each_restart(trial, scenario, ready):
    live = trial(
        scenario(
            "timeline:\n"
            "  - {at: 500ms, for: 500ms, kill: n1, name: crash}\n"
            "  - {at: 500ms, restart: n2, name: again}\n"
            "  - {at: 6s, for: 1s, pause: n3}\n"
            "expect: [{before: faults, that: up}]\n",
            network=network(ready, ", restarts: always"),
        )
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    header = live.events("run")[-1]
    assert [n.get("ready") for n in header["nodes"]] == [True] * 3
    assert lives(live, "n1") == lives(live, "n2") == ["started", "ready"] * 2
    assert lives(live, "n3") == ["started", "ready"]
    for node in ("n1", "n2"):
        started, ready_at = (
            next(e["t"] for e in reversed(live.events(name)) if e["node"] == node)
            for name in ("started", "ready")
        )
        assert 1 <= ready_at - started < 5


def test_node_that_never_becomes_ready_is_reported_with_the_reason(trial, scenario):
    once = "[sh, -c, 'test -e $data/mine && exec sleep 1000; touch $data/mine; exec python3 -m http.server 8000']"
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, restart: n1}\n  - {at: 5s, for: 1s, pause: n2}\nexpect: [{before: faults, that: up}]\n",
            network=f"{{names: n, count: 3, ready: {{port: 8000, within: 3s}}, run: {once}}}",
        )
    )
    assert live.end().code == 0
    last = live.events("ready")[-1]
    assert (last["node"], last["up"]) == ("n1", False)
    assert last["why"] == "not ready within 3s: nothing listens on port 8000"


AFTER = """
    - {group: early, names: n, count: 3, ready: {port: 8000}, run: %s}
    - {group: late, waits: true, ready: {port: 8000}, run: %s}
  setup:
    - {of: nodes, run: [sh, -c, 'test -e $data/mine && echo $name >> $run/told; exit %s'], after: start}
"""


def test_post_start_steps_also_run_for_wiped_and_late_starting_nodes(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n"
            "  - {at: 500ms, for: 500ms, kill: {of: n1, wipe: true}}\n"
            "  - {at: 500ms, restart: n2}\n"
            "  - {at: 500ms, start: late}\n"
            "  - {at: 6s, for: 1s, pause: n3}\n"
            "expect: [{before: faults, that: up}]\n",
            network=AFTER % (SLOW, SLOW, "0"),
        )
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    recorded = (live.directory / "told").read_text().split()
    assert recorded[:3] == ["n1", "n2", "n3"]
    assert sorted(recorded[3:]) == ["late", "n1"]
    assert lives(live, "n1") == ["started", "ready"] * 2
    assert lives(live, "late") == ["started", "ready"]


def test_failed_setup_of_a_wiped_node_ends_the_run(trial, scenario):
    once = "$$(grep -c n1 $run/told | grep -c 2)"
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 500ms, kill: {of: n1, wipe: true}}\n  - {at: 9s, for: 1s, pause: n2}\n"
            "expect: [{after: faults, within: 3s, that: up}]\n",
            network=AFTER % (SLOW, SLOW, once),
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 4, str(ended)
    assert "n1 could not be set up after its start" in str(ended.verdict["reasons"])
