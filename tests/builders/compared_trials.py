"""Synthetic trials that compare two versions, generated from what each version does."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache
from math import inf

from faults.fields import parse_duration
from runner.judge.comparison.compare import compare
from runner.judge.judge import index_of
from runner.networks.description import Version
from runner.scenario.model import Group
from tests.builders.journals import Journal, World, names, scenario
from tests.builders.workload_events import Load

PERIODS = {"periods": ((15, 45), (55, 85)), "halves": ((15, 60), (75, 105))}
RESTART_AT, UPGRADE_AT = 10, 50


@dataclass(frozen=True)
class Release:
    """What a node of one version does. ``age`` is the time since its start."""

    block_s: float = 1.0
    finality_lag: int = 2
    latency_ms: Callable[[float], float] = lambda t: 20.0
    fails: Callable[[float], bool] = lambda t: False
    cores: float = 0.05
    log_rate: float = 500.0
    memory_mb: Callable[[float], float] = lambda age: 50.0
    open_files: Callable[[float], int] = lambda age: 30
    start_s: float = 1.0
    lacks_a_link: bool = False
    version: str = "1.0"


@dataclass
class Trial:
    """In periods, all nodes restart and are upgraded later. In halves, half of them are upgraded at once."""

    design: str
    candidate: Release = field(default_factory=Release)
    previous: Release = field(default_factory=Release)
    count: int = 4
    swapped: bool = False
    leader: Callable[[float], str] = lambda t: ""
    extra_cores: Callable[[float, str], float] = lambda t, node: 0.0
    stalls: tuple[float, ...] = ()
    rate: float = 20.0
    run: tuple[str, ...] = ("/builds/1/node", "--home", "$data")
    sha256: str = "aa"

    @property
    def nodes(self):
        return names(self.count)

    def upgraded_at(self, node):
        if self.design == "periods":
            return UPGRADE_AT
        return RESTART_AT if (int(node[1:]) % 2 == 1) != self.swapped else inf

    def release(self, t, node):
        return self.candidate if t >= self.upgraded_at(node) else self.previous

    def age(self, t, node):
        return t - max(one for one in (0, RESTART_AT, self.upgraded_at(node)) if one <= t)

    def total(self, t, node, per_second):
        changed = min(t, self.upgraded_at(node))
        return changed * per_second(self.previous) + (t - changed) * per_second(self.candidate)

    def facts(self, t, node):
        release = self.release(t, node)
        if t > RESTART_AT and self.age(t, node) < release.start_s:
            return "connection refused"
        height = int(self.total(t, node, lambda one: 1 / one.block_s))
        final = max(0, height - release.finality_lag)
        facts = {"height": height, "finalized": [final, f"b{final}"], "version": release.version}
        return facts | {"leader": self.leader(t) == node}

    def resources(self, t, node):
        release, age = self.release(t, node), self.age(t, node)
        return [int(1e6 * release.memory_mb(age)), release.open_files(age), 8]

    def edges(self, t):
        ring = {
            tuple(sorted((a, self.nodes[(i - d) % self.count])))
            for i, a in enumerate(self.nodes)
            for d in (1, 2)
        }
        lost = {("n1", "n2")} if t > RESTART_AT and self.release(t, "n1").lacks_a_link else set()
        return sorted((a, b) for a, b in ring - lost if a != b)

    def answer(self, node, due):
        release = self.release(due, node)
        return ("refused", "status 500") if release.fails(due) else ("ok", release.latency_ms(due))

    def events(self):
        end = PERIODS[self.design][-1][1] + 5.0
        journal = Journal(World(self.nodes, self.facts, self.edges, resources=self.resources), until=end)
        for t in (RESTART_AT, UPGRADE_AT) if self.design == "periods" else (RESTART_AT,):
            versions = {node: "new" for node in self.nodes if self.upgraded_at(node) <= t}
            journal.step(f"step-{t}", "restart", t, t, claims=())
            down = {node: {"is": "down", "signal": "term", "wipe": False} for node in self.nodes}
            journal.model(t - 0.2, {"versions": versions, "status": down})
            journal.model(t - 0.05, {"versions": versions})
            for node in self.nodes:
                journal.add("exited", t - 0.1, node=node, pid=7, code=0, expected=True)
                journal.add("started", t, node=node, pid=8, why="heal")
        for since, until in PERIODS[self.design]:
            journal.add("period", until, step="step", **{"from": since})
        for t in self.stalls:
            journal.add("host_stall", t, to=t, lost_s=0.8, cause="cpu", **{"from": t - 1})
        journal.add("programs", 1.0, programs=[{"group": "nodes", "program": "node", "sha256": self.sha256}])
        Load(self.nodes, end - 3, rate=self.rate, answer=self.answer).write(journal)
        events = journal.events()
        events[0]["nodes"] = [{**node, "group": "nodes"} for node in events[0]["nodes"]]
        extra = dict.fromkeys(self.nodes, 0.0)
        for event in (event for event in events if event["event"] == "sample"):
            t, event["usage"] = event["t"], {}
            for node in self.nodes:
                extra[node] += 0.5 * self.extra_cores(t, node)
                cpu_s = extra[node] + self.total(t, node, lambda one: one.cores)
                logged = self.total(t, node, lambda one: one.log_rate)
                event["usage"][node] = [cpu_s, 9000 * t, 4000 * t, None, logged]
        return events

    def inputs(self):
        base = _scenario()
        group = Group("nodes", tuple(self.nodes), run=self.run, version="old", versions={"new": Version()})
        events = self.events()
        return replace(base, network=replace(base.network, groups=(group,))), index_of(events)[0], events

    def compared(self):
        return compare(*self.inputs())


@cache
def _scenario():
    base = scenario(steps=("step",))
    return replace(base, timeline=(base.timeline[0].model_copy(update={"measure": parse_duration("30s")}),))
