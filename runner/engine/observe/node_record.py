"""One node's entries in the journal's samples: only what changed, with the time it was observed. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

from runner.engine.observe.logged_values import LoggedValues
from runner.engine.observe.node_chain import NodeChain
from runner.engine.observe.node_facts import (
    QueryState,
    WallOf,
    event_times,
    fact_errors,
    incomplete_reason,
    merge_facts,
)
from runner.engine.observe.queries import WatchedFacts
from runner.records.events.observations import NodeEntry

NO_PROCESS = "no process is running"


class NodeRecord:
    """A node's state as journalled so far."""

    def __init__(self, name: str, queries: Sequence[QueryState], watched: WatchedFacts) -> None:
        self._name, self.queries = name, queries
        self._polled = [one for one in queries if one.question.is_polled]
        followed = {
            fact
            for one in self._polled
            for fact in one.question.observer.points
            if one.question.about is not None or fact == "finalized" or fact in watched.facts
        }
        self.chains = {f: NodeChain(f, self._polled, watched) for f in sorted(followed)}
        self.logged = LoggedValues(queries) if any(one.question.ask.log for one in queries) else None
        self.facts: dict[str, Any] = {}
        self.hashes: dict[str, dict[int, str]] = {}
        """Fact → height → the hash last written in ``points``."""
        self._tips: dict[str, int] = {}
        self.restarted_at = math.inf
        """When the node restarted, until the first sample after that."""
        self._status: tuple[bool | None, str] | None = None
        self._fact_errors: dict[str, str] | None = None
        self._observed: dict[str, float] = {}
        self._repeat_facts = False

    @property
    def why(self) -> str:
        """Why the node does not report all its facts; empty if it does."""
        return self._status[1] if self._status else ""

    def entry(
        self, sample: Mapping[str, Any], t: float, wall_of: WallOf, alive: bool | None, *, key: bool
    ) -> NodeEntry:
        """Return the node's entry for the sample at ``t``. A ``key`` frame repeats what is unchanged."""
        polled = self._polled
        restarted_at = self._restart() if self.restarted_at <= t else None
        changes = [one.update(sample, t, wall_of) for one in polled]
        if restarted_at is not None:
            for one in polled:
                one.discard(before=restarted_at)
        if len(polled) < len(self.queries):
            self._expire_logs(alive, (sample.get("born") or {}).get(self._name))
        elif polled and not (key or restarted_at is not None or any(changes)):
            return self._confirmed(t)
        if not (polled[0].heard if polled else alive is not None):
            return {}
        status = (
            (polled[0].answers, incomplete_reason(polled)) if polled else (alive, "" if alive else NO_PROCESS)
        )
        return self._changes(status, t, key) | self._confirmed(t)

    def _changes(self, status: tuple[bool | None, str], t: float, key: bool) -> NodeEntry:
        (answers, why), facts = status, merge_facts(self.queries)
        for chain in self.chains.values():
            chain.update(facts if answers else {}, t)
        entry: NodeEntry = {}
        errors = fact_errors(self.queries, facts) if answers and why and len(self.queries) > 1 else None
        if key or status != self._status or errors != self._fact_errors:
            entry["answers"] = answers
            if why:
                entry["why"] = why
            if answers is False and self._polled and self._polled[0].response != "none":
                entry["response"] = self._polled[0].response
            if errors is not None:
                entry["fact_errors"] = errors
        self._status, self._fact_errors = status, errors
        if answers and (changed := self._changed_facts(facts, key)):
            entry["facts"] = changed
        if answers and (observed := self._changed_times(key)):
            entry["observed"] = observed
        if points := self._new_points():
            entry["points"] = points
        return entry

    def _restart(self) -> float:
        """Report everything again, because the judge forgets the past of a wiped node."""
        at, self.restarted_at = self.restarted_at, math.inf
        self.hashes, self._repeat_facts = {}, True
        for one in self._polled:
            one.read_again()
        for chain in self.chains.values():
            chain.anchor("(restart)", at)
            chain.restarted(at)
        return at

    def _expire_logs(self, alive: bool | None, started_at: float | None) -> None:
        for one in self.queries:
            if one.question.ask.log is not None and (not alive or started_at):
                one.forget(before=started_at or math.inf)

    def _changed_facts(self, facts: dict[str, Any], key: bool) -> dict[str, Any]:
        """Return the facts that changed; None for one that is no longer reported."""
        known, self.facts = self.facts, facts
        everything, self._repeat_facts = key or self._repeat_facts, False
        changed = {name: value for name, value in facts.items() if everything or known.get(name) != value}
        for name, tip in changed.items():
            if isinstance(tip, list) and isinstance(tip[0], int):
                self._forget_abandoned(name, tip[0], tip[1])
        return changed | dict.fromkeys(known.keys() - facts.keys())

    def _forget_abandoned(self, fact: str, height: int, digest: str) -> None:
        """Forget the hashes that a new tip makes the judge discard: they are news again if they come back."""
        hashes = self.hashes.get(fact, {})
        if hashes.get(height, digest) != digest:
            del hashes[height]
        if height < self._tips.get(fact, height):
            self.hashes[fact] = {h: known for h, known in hashes.items() if h <= height}
        self._tips[fact] = height

    def _changed_times(self, key: bool) -> dict[str, float | None]:
        """Return the event times that changed; None for a fact that is observed at every sample again."""
        known = self._observed
        if not known and not any(one.dated for one in self._polled):
            return {}
        times = self._observed = event_times(self.queries)
        changed = {name: at for name, at in times.items() if key or known.get(name) != at}
        return {**changed, **{name: None for name in known if name not in times}}

    def _new_points(self) -> dict[str, list[Any]]:
        new_points: dict[str, list[Any]] = {}
        for one in self._polled:
            for fact, points in one.fresh.items():
                hashes = self.hashes.setdefault(fact, {})
                if new := [p for p in points if hashes.get(p[0]) != p[1]]:
                    hashes.update(new)
                    new_points.setdefault(fact, []).extend(new)
        return new_points

    def _confirmed(self, t: float) -> NodeEntry:
        confirmed = {}
        for fact, chain in self.chains.items():
            if chain.awaits_reread(t) and (points := chain.confirmed(t)):
                confirmed[fact] = [[*point] for point in points]
        return {"confirmed": confirmed} if confirmed else {}
