"""Synthetic journals, generated from a description of the nodes' responses and connections."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from faults.fault import Fault
from faults.fields import Moment, parse_duration
from runner.evidence.findings.finding import Finding
from runner.judge.judge import view_of
from runner.judge.signals.expressions import evaluate
from runner.predicates.predicate import catalogue
from runner.predicates.probe import Probe
from runner.scenario.model import All, Expectation, Group, Is, Named, Network, Not, Scenario, Step, That
from runner.state.history import History

ZERO = 5.0
EVERY = 0.5

Facts = dict[str, Any]

API = {"name": "api", "tolerance": 200, "provider": {"type": "http", "url": "http://127.0.0.1:80"}}
"""A probe of Chaos Toolkit."""


def names(count: int) -> list[str]:
    return [f"n{i}" for i in range(1, count + 1)]


def chain(t: float, fork: str = "b", since: int = 0) -> Facts:
    """A healthy node: a block a second, final after two; blocks from height ``since`` on belong to
    ``fork``.
    """
    h = int(t)
    final = max(h - 2, 0)

    def point(height: int) -> list[Any]:
        return [height, f"{fork if height >= since else 'b'}{height:04}"]

    return {"height": h, "head": point(h), "finalized": point(final), "synced": True}


@dataclass
class World:
    """The network that the monitor observes.

    ``facts(t, node)`` returns a mapping, a failure reason, or None if the node is not polled.
    """

    nodes: list[str]
    facts: Callable[[float, str], Facts | str | None] = lambda t, node: chain(t)
    edges: Callable[[float], list[tuple[str, str]]] | None = None
    reach: Callable[[float], dict[str, Any] | None] = lambda t: None
    missed: Callable[[float], bool] = lambda t: False
    process_state: Callable[[float, str], str] | None = None
    """The process state that the monitor observes; None: the state that the model specifies."""
    born: Callable[[float, str], float] | None = None
    """The observed start time of a node's oldest process; None: the time of the last reported start."""
    resources: Callable[[float, str], list[int] | None] | None = None
    """A node's memory, open files and threads."""

    def mesh(self, t: float) -> list[tuple[str, str]]:
        return [(a, b) for i, a in enumerate(self.nodes) for b in self.nodes[i + 1 :]]


@dataclass
class Journal:
    """Events in the making."""

    world: World
    until: float
    zero: float | None = ZERO
    extra: list[dict[str, Any]] = field(default_factory=list)
    why: str = "plan"
    left: list[str] = field(default_factory=list)
    ends: bool = True
    led: bool = True
    """Expectations are requested externally, so the scenario need not specify them."""
    learnt: dict[str, float] = field(default_factory=lambda: {"hold_s": 3.0, "interval_s": 1.0})

    def add(self, event: str, t: float, **fields: Any) -> Journal:
        self.extra.append({"t": t, "event": event, **fields})
        return self

    def step(
        self,
        name: str,
        kind: str,
        start: float,
        end: float | None,
        *,
        targets: list[str] | None = None,
        claims: tuple[str, ...] = ("cut",),
        sides: dict[str, list[str]] | None = None,
        spans: list[Any] | None = None,
        trial: str = "",
    ) -> Journal:
        return self.add(
            "step",
            min(start, ZERO),
            step=name,
            trial=trial or name,
            kind=kind,
            targets=targets if targets is not None else list(self.world.nodes),
            sides=sides or {},
            claims=list(claims),
            start=start,
            end=end,
            spans=spans or [[start, end, None]],
            permanent=end is None,
        )

    def probe(
        self,
        written: dict[str, Any],
        t: float,
        sent_at: float,
        met: bool | None,
        output: Any = None,
        why: str = "",
    ) -> Journal:
        """Add a probe response at ``t`` to a request sent at ``sent_at``."""
        key = Probe.model_validate(written).key
        return self.add("probe", t, key=key, **{"from": sent_at}, met=met, output=output, why=why)

    def model(self, t: float, state: dict[str, Any]) -> Journal:
        return self.add("model", t + 0.02, state=state, asked=t, at=t + 0.005, done=t + 0.01, key=f"c{t}")

    def beats(self, pairs: list[tuple[str, str]], *changes: tuple[float, bool]) -> Journal:
        for a, b in pairs:
            self.add("beat", 1.0, pair=[a, b], through=True, since=1.0)
            for since, through in changes:
                self.add("beat", since + 0.2, pair=[a, b], through=through, since=since)
        return self

    def split(
        self,
        start: float,
        end: float | None,
        sides: list[list[str]],
        name: str = "split",
        *,
        watched: bool = True,
    ) -> Journal:
        """Add a partition that is applied, verified by one pair's heartbeats each way, and healed."""
        a, b = sides
        self.step(name, "partition", start, end, sides={"a": a, "b": b})
        self.model(start, {"cuts": {"blocks": sides, "cut": [[0, 1], [1, 0]]}})
        changes = [(start + 0.04, False)]
        if end is not None:
            self.model(end, {})
            changes.append((end + 0.06, True))
        if watched:
            self.beats([(a[0], b[0]), (b[0], a[0])], *changes)
        return self

    def kill(self, start: float, end: float, nodes: list[str], name: str = "crash", **status: Any) -> Journal:
        self.step(name, "kill", start, end, targets=nodes, claims=("down",))
        self.model(
            start, {"status": {n: {"is": "down", "signal": "kill", "wipe": False, **status} for n in nodes}}
        )
        self.model(end, {})
        for n in nodes:
            self.add("exited", start + 0.02, node=n, pid=7, code=-9, expected=True)
            self.add("down", start + 0.03, node=n, gone=[7], leaked_s=0.03)
            self.add("started", end + 0.1, node=n, pid=8, why="heal")
        return self

    def events(self) -> list[dict[str, Any]]:
        nodes = [
            {"name": n, "group": "miners" if i < 2 else "full", "index": i + 1, "zone": "eu", "labels": {}}
            for i, n in enumerate(self.world.nodes)
        ]
        head = {
            "t": 0.0,
            "event": "run",
            "schema": 0,
            "seatrial": "0",
            "run": "r",
            "scenario": {"name": "s", "sha256": "00"},
            "seed": 7,
            "nodes": nodes,
            "quorum": 2 / 3,
            "units": {"layer": 2.0},
            "versions": {},
            "led": self.led,
        }
        out = [*self._samples(), *self.extra]
        if self.zero is not None:
            out.append({"t": self.zero, "event": "steady", "zero": self.zero, "learnt": self.learnt})
        if self.ends:
            out.append({"t": self.until, "event": "heal", "why": self.why})
            out.append({"t": self.until + 0.1, "event": "healed", "left": self.left})
            out.append({"t": self.until + 0.1, "event": "end", "why": self.why, "detail": "", "kept": False})
        order = {"steady": 1, "step": 2}
        return [head, *sorted(out, key=lambda e: (e["t"], order.get(e["event"], 0)))]

    def _samples(self) -> list[dict[str, Any]]:
        out = []
        before: dict[str, Any] = {}
        graph: Any = None
        resources: dict[str, Any] = {}
        for n in range(int(self.until / EVERY) + 1):
            t = round(1.0 + n * EVERY, 3)
            if t > self.until:
                break
            if self.world.missed(t):
                out.append({"t": t, "event": "missed", "why": "the agent did not answer"})
                continue
            entries = {}
            for node in self.world.nodes:
                facts = self.world.facts(t, node)
                if facts is None:
                    continue
                entry = {
                    "answers": not isinstance(facts, str),
                    "why": facts if isinstance(facts, str) else "",
                }
                if entry["why"].startswith(("status ", "its response")) and entry["why"] != "status 429":
                    entry["response"] = "error" if facts.startswith("status") else "invalid"
                if isinstance(facts, dict):
                    old = before.get(node, {})
                    gone = {k: None for k in old if k not in facts}
                    entry["facts"] = {k: v for k, v in {**facts, **gone}.items() if old.get(k) != v}
                    before[node] = facts
                entries[node] = entry
            event: dict[str, Any] = {"t": t, "event": "sample", "n": n, "key": False, "nodes": entries}
            event["processes"] = {
                node: (self.world.process_state or self._wanted)(t, node) for node in self.world.nodes
            }
            event["born"] = {node: (self.world.born or self._born)(t, node) for node in self.world.nodes}
            if self.world.resources:
                now = {node: self.world.resources(t, node) for node in self.world.nodes}
                event["resources"] = {node: one for node, one in now.items() if resources.get(node, 0) != one}
                resources = now
            edges = (self.world.edges or self.world.mesh)(t)
            now = {"overlay": [list(e) for e in edges], "sockets": [list(e) for e in self.world.mesh(t)]}
            if now != graph:
                event["graph"] = graph = now
            if reach := self.world.reach(t):
                event["reach"] = reach
            out.append(event)
        return out

    def _born(self, t: float, node: str) -> float:
        start_times = [
            e["t"] for e in self.extra if e["event"] == "started" and e["node"] == node and e["t"] <= t
        ]
        return max(start_times, default=0.0)

    def _wanted(self, t: float, node: str) -> str:
        models = sorted(
            (e for e in self.extra if e["event"] == "model" and e["at"] <= t), key=lambda e: e["at"]
        )
        status = models[-1]["state"].get("status", {}) if models else {}
        return {"down": "none", "paused": "stopped"}.get(status.get(node, {}).get("is", ""), "running")


def that(*texts: Any) -> That:
    """Expressions in short: a bound, a name, ``{name: fields}``, ``{not: …}``."""
    parts = [_one(t) for t in texts]
    return parts[0] if len(parts) == 1 else All(tuple(parts))


def _one(raw: Any) -> That:
    known = catalogue()
    if isinstance(raw, str):
        return Named(known[raw].model_validate({}), raw) if raw in known else Is(bound=raw)
    ((name, fields),) = raw.items()
    if name == "not":
        return Not(_one(fields))
    return Named(known[name].model_validate(fields), name)


def expect(phase: str, *texts: Any, of: str = "", name: str = "", **rest: Any) -> Expectation:
    times = {k: parse_duration(rest.pop(k)) for k in ("within", "hold") if k in rest}
    return Expectation(name or f"{phase} {of}".strip(), phase, that(*texts), of, **times, **rest)  # type: ignore[arg-type]


def scenario(*expectations: Expectation, steps: tuple[str, ...] = ()) -> Scenario:
    parsed_steps = tuple(
        Step(name=s, kind="partition", fault=Fault.model_construct(), at=Moment("steady")) for s in steps
    )
    network = Network("local", (Group("nodes", ()),), units={"layer": 2.0})
    return Scenario("s", network, parsed_steps, expectations)


def found(
    journal: Journal,
    expression: Any,
    *,
    at: float | None = None,
    phase: str = "always",
    since: float = ZERO,
    begun: float = ZERO,
) -> Finding:
    """Evaluate an expression on the last sample at or before ``at``."""
    history = History()
    for event in journal.events():
        if at is not None and event["t"] > at:
            break
        history.feed(event)
    assert history.snapshot is not None
    view = view_of(history, history.snapshot, phase=phase, since=since, begun=begun, units={"layer": 2.0})
    return evaluate(expression if not isinstance(expression, str | dict) else that(expression), view)
