"""Churn, upgrades and crash loops on a live network."""

from __future__ import annotations

import json

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

SLEEPERS = "{names: s, count: 5, run: [sleep, 1000]%s}"
TWO = SLEEPERS % ", version: v1, versions: {v2: {run: [sleep, 2000]}, v3: {run: [sleep, 3000]}}"
REMEMBERS = '[sh, -c, "test -e $data/mark && echo remembers; touch $data/mark; exec sleep 1000"]'


def fault(ended, name: str) -> dict:
    return next(f for f in ended.verdict["faults"] if f["name"] == name)


def proved(ended) -> bool:
    return all(f["effective"] is True and f["healed"] is True for f in ended.verdict["faults"])


def versions(live, node: str) -> list[tuple[str, str]]:
    """Return the reason and the version of each start of a node."""
    return [(e["why"], e["version"]) for e in live.events("started") if e["node"] == node]


@pytest.mark.core
def test_rolling_upgrade_and_rollback_are_verified(trial, scenario):
    text = (
        "timeline:\n  - {at: 500ms, for: 3s, upgrade: {of: [s1, s2, s3], to: v2}, roll: 1s, name: up}\n"
        "expect:\n  - {during: up, that: up}\n"
        "  - {after: up, within: 1s, hold: 500ms, that: up}\n"
    )
    live = trial(scenario(text, network=TWO), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    for node in ("s1", "s2", "s3"):
        assert versions(live, node) == [("first", "v1"), ("upgrade", "v2"), ("upgrade", "v1")]
    assert versions(live, "s4") == [("first", "v1")]
    assert [e["seen"] for e in fault(ended, "up")["evidence"]] == [
        f"{node}: started as v2" for node in ("s1", "s2", "s3")
    ]


def test_rolling_upgrade_advances_when_the_previous_node_is_up_without_waiting_for_its_rollback(
    trial, scenario
):
    text = (
        "timeline:\n  - {at: 500ms, for: 6s, upgrade: {of: [s1, s2], to: v2}, roll: {next: up, within: 10s}, name: up}\n"
        "expect: [{before: faults, that: up}]\n"
    )
    live = trial(scenario(text, network=TWO), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    first, second = live.events("step")[-1]["spans"]
    assert first[0] < second[0] < first[1]


def test_node_restarted_during_an_upgrade_keeps_the_upgraded_version(trial, scenario):
    text = (
        "timeline:\n  - {at: 500ms, for: 4s, upgrade: {of: s1, to: v2}, name: up}\n"
        "  - {at: 1500ms, for: 1s, kill: s1, name: crash}\n"
        "  - {at: 3500ms, restart: s1, name: again}\n"
        "expect: [{before: faults, that: up}]\n"
    )
    live = trial(scenario(text, network=TWO), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    assert versions(live, "s1") == [
        ("first", "v1"), ("upgrade", "v2"), ("heal", "v2"), ("restart", "v2"), ("upgrade", "v1"),
    ]  # fmt: skip


def test_successive_permanent_upgrades_apply_each_version_in_order(trial, scenario):
    text = (
        "timeline:\n  - {at: 500ms, upgrade: {of: [s1, s2], to: v2}, name: up}\n"
        "  - {at: end of up + 2s, upgrade: {of: s1, to: v3}, name: on}\n"
        "expect:\n  - {after: on, within: 1s, hold: 500ms, that: up}\n"
    )
    live = trial(scenario(text, network=TWO), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert [f["effective"] for f in ended.verdict["faults"]] == [True, True]
    assert versions(live, "s1")[:3] == [("first", "v1"), ("upgrade", "v2"), ("upgrade", "v3")]
    assert versions(live, "s2")[:2] == [("first", "v1"), ("upgrade", "v2")]


@pytest.mark.core
def test_nodes_that_exit_by_plan_are_upgraded_and_keep_the_new_version(trial, scenario):
    old = '[sh, -c, "until test -e $run/halt; do sleep 0.1; done; echo panic: NEEDED; exit 2"]'
    text = (
        "timeline: [{when: {log: NEEDED}, within: 30s, upgrade: {to: v2, upon: exit}, name: up}]\n"
        "expect: [{after: up, within: 2s, hold: 500ms, that: up}, {always: [no_crash, {not: {log: panic}}]}]\n"
    )
    network = f"{{names: s, count: 2, run: {old}, version: v1, versions: {{v2: {{run: [sleep, 1000]}}}}}}"
    live = trial(scenario(text, network=network), "--json")
    live.wait_event("steady")
    (live.directory / "halt").touch()
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert versions(live, "s1") == versions(live, "s2") == [("first", "v1"), ("upgrade", "v2")]


def test_upgrade_to_a_version_that_fails_to_start_is_unverified(run, scenario):
    text = (
        "timeline:\n  - {at: 500ms, for: 2s, upgrade: {of: s1, to: v2}, name: up}\n"
        "expect:\n  - {after: up, within: 1s, hold: 500ms, that: up}\n"
    )
    network = SLEEPERS % ", versions: {v2: {run: [/no/such/program]}}"
    ended = run(scenario(text, network=network))
    assert ended.code == 3, str(ended)
    assert fault(ended, "up")["effective"] is None
    assert fault(ended, "up")["healed"] is True
    assert {"command", "fault"} <= set(ended.verdict["gaps"])
    assert "did not report that s1 was started as v2" in fault(ended, "up")["reason"]


def test_partial_upgrade_reports_mixed_versions_and_stays_connected(run, scenario):
    text = (
        "timeline:\n  - {at: 1s, for: 6s, upgrade: {of: [n1, n2], to: v2}, name: up}\n"
        "expect:\n"
        "  - {before: faults, that: version == v1}\n"
        "  - {during: up, within: 3s, that: [{is: version == v2, of: up}, {is: version == v1, of: [n3, n4]}, connected]}\n"
        "  - {after: up, within: 6s, hold: 1s, that: [version == v1, connected]}\n"
    )
    network = "{count: 4, use: devnet, layer: 500ms, versions: {v2: {}}}"
    ended = run(scenario(text, network=network))
    assert ended.code == 0, str(ended)
    assert any(e["what"] == "versions that nodes report" for e in fault(ended, "up")["evidence"])


def test_departed_node_stays_down_until_a_later_join_reuses_its_slot(trial, scenario):
    text = (
        "timeline:\n  - {at: 500ms, for: 1s, churn: {leave: 2}, name: out}\n"
        "  - {at: end of out + 2s, for: 1s, churn: {join: 1}, name: in}\n"
        "expect:\n  - {after: out, within: 1s, hold: 500ms, that: up, despite: [in]}\n"
        "  - {after: in, within: 1s, hold: 500ms, that: up}\n"
    )
    live = trial(scenario(text, network=SLEEPERS % ""), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    zero = live.events("steady")[0]["zero"]
    [joined] = fault(ended, "in")["targets"]
    for node in fault(ended, "out")["targets"]:
        up = [e["t"] - zero for e in live.events("started") if e["node"] == node and e["why"] != "first"]
        assert len(up) == 1, "it was started by the join, or when everything was healed"
        assert (up[0] < 5.5) is (node == joined)


@pytest.mark.parametrize(("wipe", "remembers"), [("true", False), ("false", True)])
def test_joining_node_has_an_empty_disk_unless_wipe_is_false(trial, scenario, wipe, remembers):
    text = (
        f"timeline:\n  - {{at: 500ms, for: 2s, churn: {{of: s1, leave: 1, join: 1, wipe: {wipe}}}, name: churn}}\n"
        "expect: [{before: faults, that: up}]\n"
    )
    network = "{names: s, count: 2, run: " + REMEMBERS + "}"
    live = trial(scenario(text + "limits: {lose_quorum: true}\n", network=network), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    log_text = (live.directory / "logs" / "s1.log").read_text()
    assert ("remembers" in log_text) is remembers


def test_node_joining_during_a_partition_reaches_only_its_own_side(trial, scenario):
    nodes = (
        "[{group: old, names: s, count: 4, run: [sleep, 1000]}, "
        "{group: new, names: j, count: 1, run: [sleep, 1000], waits: true}]"
    )
    text = (
        "timeline:\n  - {at: 500ms, for: 6s, partition: {sides: {a: [s1, s2, j1], b: rest}}, name: split}\n"
        "  - {at: split + 1s, for: 1s, churn: {of: s3, leave: 1, join: 1}, name: replace}\n"
        "  - {at: split + 3s, for: 1s, churn: {of: new, join: 1}, name: join}\n"
        "expect:\n  - {during: split, that: components == 2}\n"
    )
    live = trial(scenario(text, network=nodes), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    zero = live.events("steady")[0]["zero"]
    beats: dict[tuple[str, str], list[tuple[float, bool]]] = {}
    for e in live.events("beat"):
        beats.setdefault(tuple(e["pair"]), []).append((e["since"] - zero, e["through"]))

    def through(a: str, b: str, at: float) -> bool:
        return [x for t, x in beats[a, b] if t <= at][-1]

    for far in ("s3", "s4"):
        assert [through(*pair, at) for pair in (("j1", far), (far, "j1")) for at in (3.8, 6.3)] == [False] * 4
    assert through("j1", "s1", 6.3)
    assert through("s2", "j1", 6.3)
    cuts = [x for t, x in beats["s3", "s1"] if 0.7 < t < 6.3]
    assert cuts == [], "who took the place of s3 never reached the other side"


def test_churn_rate_is_verified_per_node_and_replays_identically(trial, scenario):
    text = "timeline:\n  - {at: 500ms, for: 6s, churn: 30/m, name: churn}\nexpect: [{before: faults, that: up}]\n"
    live = trial(scenario(text, network="{names: s, count: 7, run: [sleep, 1000]}"), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert proved(ended)
    seen = [e["seen"] for e in fault(ended, "churn")["evidence"]]
    assert [s.endswith("gone") for s in seen].count(True) == 3
    assert [s.endswith("started") for s in seen].count(True) == 3
    out = live.directory.parent / "again"
    again = seatrial("replay", str(live.directory), "--out", str(out), "--json")
    assert again.code == 0, str(again)
    [journal] = out.glob("*/journal.jsonl")
    steps = [e for e in map(json.loads, journal.read_text().splitlines()) if e["event"] == "step"]
    assert steps[-1]["draws"] == live.events("step")[-1]["draws"]


def test_a_crash_loop_is_one_fault_with_evidence_of_every_crash(trial, scenario):
    text = (
        "timeline:\n  - {at: 500ms, for: 8s, kill: s1, flap: {every: 2s, for: 1500ms}, name: loop}\n"
        "expect:\n  - {during: loop, that: {up: {of: [s2, s3, s4, s5]}}}\n"
        "  - {after: loop, within: 1s, hold: 500ms, that: up}\n"
    )
    live = trial(scenario(text, network=SLEEPERS % ", restarts: always"), "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    [one] = ended.verdict["faults"]
    assert (one["effective"], one["healed"]) == (True, True)
    assert len(one["intervals"]) == len(one["evidence"]) == 4
    assert all(e["agrees"] and e["seen"] == "s1: gone" for e in one["evidence"])
    assert all(i["healed_s"] - i["effective_s"] > 1.2 for i in one["intervals"])
    assert [e["node"] for e in live.events("down")] == ["s1"] * 4
    assert [e["why"] for e in live.events("started") if e["node"] == "s1"] == ["first"] + ["heal"] * 4
