"""A fault that is removed externally for a second is unverified, and the verdict gives the interval."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.builders.cgroups import groups as control_groups
from tests.system.conftest import Trial, pause
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]
FROM_TO = re.compile(r"from ([\d.]+) s to ([\d.]+) s")
SLEEPERS = "{names: n, count: 6, run: [sleep, 1000]}"
AWAY_S = 1.0
BUSY = "[sh, -c, 'while :; do sleep 0.01; done']"
LINKS = (
    "timeline:\n"
    "  - {at: 3s, for: 5s, cut: {between: [n1, n2]}, name: apart}\n"
    "  - {at: 3s, for: 5s, link: {from: n3, to: n4, delay: 60ms}, name: slow}\n"
    "expect: [{before: faults, that: up}]\nlimits: {lose_quorum: true, hit: 100%}\n"
)


def remove_and_restore(
    live: Trial, take: Callable[[], object], put: Callable[[], object]
) -> tuple[float, float]:
    """Remove something during the faults and restore it. Return the period on the timeline."""
    live.at(4.5)
    take()
    since = live.timeline_s()
    pause(AWAY_S)
    assert live.events("model")[-1]["state"], "the faults ended before the test had removed them"
    put()
    return since, live.timeline_s()


def not_in_force(verdict: dict, names: set[str], span: tuple[float, float]) -> None:
    """Assert that only these faults are disproved, and that the reported period is that of the gap."""
    found = {f["name"]: f["effective"] for f in verdict["faults"]}
    assert {n for n, effective in found.items() if effective is False} == names, verdict["reasons"]
    assert {n for n, effective in found.items() if effective is True} == set(found) - names, verdict[
        "reasons"
    ]
    assert all(f["healed"] is True for f in verdict["faults"]), verdict["faults"]
    for name in names:
        seen = [FROM_TO.search(r) for r in verdict["reasons"] if f"'{name}'" in r]
        assert seen, verdict["reasons"]
        assert seen[0] is not None, verdict["reasons"]
        start, end = map(float, seen[0].groups())
        assert span[0] - 0.7 <= start <= span[0] + 0.7, (span, verdict["reasons"])
        assert span[1] - 0.4 <= end <= span[1] + 0.9, (span, verdict["reasons"])


class Rules:
    """An nftables table that is disabled and restored with ``nft``, as an operator would.

    With ``dormant`` it is made dormant; otherwise it is deleted and recreated, if ``nft`` can parse its own
    listing.
    """

    def __init__(self, *enter: str, table: str, dormant: bool) -> None:
        self._enter, self._table, self._dormant = enter, table, dormant
        self._kept = ""

    def nft(self, *arguments: str, text: str | None = None) -> str:
        """Run ``nft`` in the namespace and return its output."""
        done = subprocess.run(
            [*self._enter, "nft", *arguments], input=text, text=True, capture_output=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def there(self) -> bool:
        """Whether there is such a table."""
        return f"table {self._table}" in self.nft("list", "tables").splitlines()

    def take(self) -> None:
        """Disable the table."""
        if self._dormant:
            self.nft(f"add table {self._table} {{ flags dormant; }}")
        else:
            self._kept = self.nft(f"list table {self._table}")
            self.nft(f"delete table {self._table}")

    def put(self) -> None:
        """Restore the table."""
        if self._dormant:
            self.nft(f"add table {self._table}")
        else:
            self.nft("-f", "-", text=self._kept)


def links_table(*enter: str) -> str:
    """Family and name of the table of links there."""
    tables = subprocess.run(
        [*enter, "nft", "list", "tables"], text=True, capture_output=True, check=True
    ).stdout
    found = re.search(r"(\w+) seatrial_links", tables)
    if found is None:
        pytest.skip("this kernel shapes links without a queue")
    return f"{found[1]} seatrial_links"


@pytest.mark.core
def test_briefly_disabled_partition_and_link_rules_are_detected(trial, scenario):
    live = trial(scenario(LINKS, network=SLEEPERS), "--json")
    live.wait_event("steady")
    switch = ("nsenter", "-t", str(live.status()["agent"]), "-n")
    live.at(4.0)
    rules = [Rules(*switch, table=t, dormant=True) for t in ("ip seatrial", links_table(*switch))]
    span = remove_and_restore(live, lambda: [r.take() for r in rules], lambda: [r.put() for r in rules])
    ended = live.end()
    assert ended.code == 3, str(ended)
    not_in_force(ended.verdict, {"apart", "slow"}, span)


def test_removed_nfqueue_rule_disproves_only_the_link_fault(trial, scenario):
    live = trial(scenario(LINKS, network=SLEEPERS), "--json")
    live.wait_event("steady")
    switch = ("nsenter", "-t", str(live.status()["agent"]), "-n")
    live.at(4.0)
    table = links_table(*switch)
    rules = Rules(*switch, table=table, dormant=True)
    listed = rules.nft("-a", f"list table {table}")
    chain, handles = "", []
    for line in listed.splitlines():
        chain = found[1] if (found := re.match(r"\tchain (\w+) ", line)) else chain
        if found := re.search(r"goto queue # handle (\d+)", line):
            handles.append((chain, found[1]))
    assert handles, listed
    for chain, handle in handles:
        rules.nft(f"delete rule {table} {chain} handle {handle}")
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert {f["name"]: f["effective"] for f in ended.verdict["faults"]} == {"apart": True, "slow": False}
    assert any("'slow'" in r and "changed by another program" in r for r in ended.verdict["reasons"]), str(
        ended
    )


def test_briefly_lifted_cgroup_limits_are_detected(trial, scenario):
    text = (
        "timeline:\n"
        "  - {at: 2s, for: 5s, starve: {of: n1, cpu: 5%}, name: weak}\n"
        "  - {at: 2s, for: 5s, starve: {of: n2, memory: 64MiB}, name: small}\n"
        "expect: [{before: faults, that: up}]\nlimits: {lose_quorum: true, hit: 100%}\n"
    )
    live = trial(scenario(text, network="{names: n, count: 3, run: " + BUSY + "}"), "--json")
    live.wait_event("steady")
    agent = live.status()["agent"]
    kept: list[tuple[Path, str]] = []

    def take() -> None:
        groups = [p for p in control_groups() if belongs_to_trial(p, live)]
        for name, files in (
            ("n1", ("cpu.max", "cpu.cfs_quota_us")),
            ("n2", ("memory.max", "memory.memsw.limit_in_bytes", "memory.limit_in_bytes")),
        ):
            for file in (g / f for f in files for g in groups if g.name.endswith(f".{name}")):
                if file.exists():
                    kept.append((file, file.read_text().strip()))
                    file.write_text("max" if file.name.endswith(".max") else "-1")
        assert len({file.parent for file, _ in kept}) == 2, (groups, agent)

    def put() -> None:
        for file, value in reversed(kept):
            file.write_text(value)

    span = remove_and_restore(live, take, put)
    ended = live.end()
    assert ended.code == 3, str(ended)
    not_in_force(ended.verdict, {"weak", "small"}, span)


def belongs_to_trial(group: Path, live: Trial) -> bool:
    """Whether a group holds processes of this trial."""
    inside = {int(p) for p in (group / "cgroup.procs").read_text().split()}
    return bool(inside & set(live.host_pids()))


def test_briefly_flushed_rules_in_an_attached_node_namespace_are_detected(trial, tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalDevnet(5) as network:
        path = tmp_path / "found.yaml"
        names = "  - {at: 3s, for: 5s, dns: {of: n5, fail: api.example.com}, name: names}\n"
        text = LINKS.replace("expect:", names + "expect:")
        path.write_text(f"seatrial: 1\nname: found\nseed: 5\n{network.network()}{text}")
        live = trial(path, "--json")
        live.wait_event("steady")
        live.at(4.0)
        rules = []
        for space in (network.netns[n] for n in ("n1", "n2", "n3", "n4", "n5")):
            enter = ("ip", "netns", "exec", space)
            rules.append(Rules(*enter, table="inet seatrial", dormant=False))
            asleep = ["inet seatrial_dns", *(f"{f} seatrial_links" for f in ("inet", "bridge", "ip"))]
            rules += [Rules(*enter, table=t, dormant=True) for t in asleep]
        rules = [r for r in rules if r.there()]
        span = remove_and_restore(live, lambda: [r.take() for r in rules], lambda: [r.put() for r in rules])
        ended = live.end()
    assert ended.code == 3, str(ended)
    not_in_force(ended.verdict, {"apart", "slow", "names"}, span)
