"""One node's entries in the journal's samples: only what changed, with the time it was observed. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from copy import copy
from typing import Any

from runner.engine.observe.dependent_queries import DependentQuery
from runner.engine.observe.logged_values import LoggedValues
from runner.engine.observe.node_chain import NodeChain, share_head_lookup
from runner.engine.observe.node_facts import (
    QueryState,
    WallOf,
    event_times,
    fact_errors,
    incomplete_reason,
    merge_facts,
    polling_intervals_s,
)
from runner.engine.observe.queries import WatchedFacts
from runner.records.events.observations import NodeEntry

NO_PROCESS = "no process is running"


class NodeRecord:
    """A node's state as journalled so far."""

    def __init__(self, name: str, queries: Sequence[QueryState], watched: WatchedFacts) -> None:
        self._name, self.queries = name, queries
        self._polled = [query for query in queries if query.definition.is_polled]
        # Track a chain for each block fact that is queried by height, is ``finalized``, or is watched.
        chain_facts = {
            fact
            for query in self._polled
            for fact in query.definition.observer.points
            if query.definition.is_by_height or fact == "finalized" or fact in watched.facts
        }
        self.chains = {fact: NodeChain(fact, self._polled, watched) for fact in sorted(chain_facts)}
        share_head_lookup(self.chains)
        self._dependents = [
            DependentQuery(query, queries) for query in self._polled if query.definition.awaits_parameters
        ]
        self.logged = LoggedValues(queries) if any(query.definition.spec.log for query in queries) else None
        self.facts: dict[str, Any] = {}
        self.hashes: dict[str, dict[int, str]] = {}
        """Fact → height → the hash last written in ``points``."""
        self._tips: dict[str, int] = {}
        """Fact → the height of its latest journalled block."""
        self.restarted_at = math.inf
        """When the node restarted, until the first sample after that."""
        self._status: tuple[bool | None, str] | None = None
        """Whether the node responds, and why its facts are incomplete."""
        self._fact_errors: dict[str, str] | None = None
        self._observed: dict[str, float] = {}
        """Fact → its observation time, for facts that are older than the sample."""
        self._timed_facts: set[str] = set()
        self._repeat_facts = False
        """Whether the next entry must list all facts, because the node has restarted."""

    @property
    def why(self) -> str:
        """Why the node does not report all its facts; empty if it does."""
        return self._status[1] if self._status else ""

    def entry(
        self, sample: Mapping[str, Any], t: float, wall_of: WallOf, alive: bool | None, *, key: bool
    ) -> NodeEntry:
        """Update the node from the sample at ``t``, and return the node's part of the journal's sample.

        To keep the journal small, the entry has only the fields that changed, and the earlier blocks that
        were read again and found unchanged. A key frame (``key``) also repeats the unchanged fields.
        ``alive`` is whether the node's process runs, if known.
        """
        polled = self._polled
        restarted_at = self._reset_after_restart() if self.restarted_at <= t else None
        # Each query takes its response from the sample. Responses from before a restart are then dropped.
        changes = [query.update(sample, t, wall_of) for query in polled]
        if restarted_at is not None:
            for query in polled:
                query.discard(before=restarted_at)
        for dependent in self._dependents:
            dependent.backdate(merge_facts(self.queries))
        # Log facts and derived facts are not polled, so they can change without a new response.
        has_unpolled_queries = len(polled) < len(self.queries)
        if has_unpolled_queries:
            process_start_times = sample.get("born") or {}
            self._expire_logs(alive, process_start_times.get(self._name))
        elif polled and not (key or restarted_at is not None or any(changes) or self._dependents):
            # Nothing can have changed, so skip the comparison of the fields.
            return self._confirmed_entry(t)
        status = self._current_status(alive)
        if status is None:
            return {}
        return self._changed_fields(status, t, key) | self._confirmed_entry(t)

    def preview(self, responses: Mapping[str, Any], wall_of: WallOf) -> dict[str, Any]:
        """Return the node's facts after some ``responses`` that a later sample will bring."""
        states = [copy(query) for query in self.queries]
        for state in states:
            if state.definition.key in responses["answers"]:
                state.update(responses, 0.0, wall_of)
        return merge_facts(states)

    def _current_status(self, alive: bool | None) -> tuple[bool | None, str] | None:
        """Return whether the node responds and why its facts are incomplete, or None if nothing is known yet.

        The first polled query decides whether the node responds. Without polled queries, ``alive`` decides:
        whether its process runs, if known.
        """
        if self._polled:
            liveness_query = self._polled[0]
            if not liveness_query.has_completed:
                return None
            return liveness_query.is_responsive, incomplete_reason(self._polled)
        if alive is None:
            return None
        return alive, "" if alive else NO_PROCESS

    def _changed_fields(self, status: tuple[bool | None, str], t: float, is_key_frame: bool) -> NodeEntry:
        """Return the parts of the node's status, facts and blocks that differ from the journalled ones.

        ``status`` is whether the node responds (None if unknown), and why its facts are incomplete. A key
        frame also repeats what is unchanged. The new state is remembered for the next sample.
        """
        is_responsive, _ = status
        facts = merge_facts(self.queries)
        for chain in self.chains.values():
            chain.update(facts if is_responsive else {}, t)
        has_just_gone = is_responsive is False and self._status is not None and self._status[0]
        entry = self._changed_status(status, facts, is_key_frame)
        if has_just_gone and "response" not in entry and not self._repeat_facts:
            entry |= self._last_values(facts, is_key_frame)
        if is_responsive and (changed := self._changed_facts(facts, is_key_frame)):
            entry["facts"] = changed
        if is_responsive and (observed := self._changed_times(is_key_frame)):
            entry["observed"] = observed
            if is_key_frame or not self._timed_facts.issuperset(observed):
                self._timed_facts.update(observed)
                if intervals_s := polling_intervals_s(self.queries):
                    entry["every_s"] = intervals_s
        if points := self._new_points():
            entry["points"] = points
        return entry

    def _last_values(self, facts: dict[str, Any], is_key_frame: bool) -> NodeEntry:
        """Return what other queries still read in the round in which the first one got no response."""
        # A fact that has fallen back to another query may differ for that reason alone.
        failed = {name for one in self._polled if one.failed for name in one.definition.observer.facts}
        read = {
            name for one in self._polled if not one.definition.is_by_height for name in one.facts
        } - failed
        news = {n: value for n, value in facts.items() if n in read and self.facts.get(n, value) != value}
        if not news:
            return {}
        entry: NodeEntry = {"facts": self._changed_facts(self.facts | news, is_key_frame)}
        if times := {name: t for name, t in event_times(self.queries).items() if name in news}:
            self._observed = self._observed | times
            entry["observed"] = dict(times)
        return entry

    def _changed_status(
        self, status: tuple[bool | None, str], facts: dict[str, Any], is_key_frame: bool
    ) -> NodeEntry:
        """Return the entry fields for the node's status if it has changed or in a key frame, and remember it.

        ``status`` is whether the node responds (None if unknown), and why its ``facts`` are incomplete.
        """
        is_responsive, reason = status
        # Errors per fact are needed only if the node responds, but one of its several queries failed.
        has_partial_failure = is_responsive and reason and len(self.queries) > 1
        errors = fact_errors(self.queries, facts) if has_partial_failure else None
        entry: NodeEntry = {}
        if is_key_frame or status != self._status or errors != self._fact_errors:
            entry["answers"] = is_responsive
            if reason:
                entry["why"] = reason
            # The first polled query decides liveness. Record the kind of response that it got, if any.
            if is_responsive is False and self._polled and self._polled[0].response != "none":
                entry["response"] = self._polled[0].response
            if errors is not None:
                entry["fact_errors"] = errors
        self._status, self._fact_errors = status, errors
        return entry

    def _reset_after_restart(self) -> float:
        """Make the node's next entry report its whole state again, and return the time of its restart.

        Entries normally have only changes. But the node's disk may have been wiped before the restart, and
        the judge forgets what it knew about a wiped node.
        """
        restarted_at, self.restarted_at = self.restarted_at, math.inf
        self.hashes, self._repeat_facts = {}, True
        for query in self._polled:
            query.read_again()
        for chain in self.chains.values():
            # Save the last known block, to check that the restarted node still has it.
            chain.anchor("(restart)", restarted_at)
            chain.restarted(restarted_at)
        return restarted_at

    def _expire_logs(self, alive: bool | None, started_at: float | None) -> None:
        """Drop the facts from log lines that no longer describe the node's running process.

        ``started_at`` is the start time of the node's process, if the sample reports one. The facts logged
        before that time are dropped. Without it, all logged facts are dropped unless the node is ``alive``.
        """
        for query in self.queries:
            if query.definition.spec.log is not None and (not alive or started_at):
                query.forget(before=started_at or math.inf)

    def _changed_facts(self, facts: dict[str, Any], is_key_frame: bool) -> dict[str, Any]:
        """Return the facts that changed; None for one that is no longer reported.

        A key frame, and the first report after a restart, include unchanged facts too. The facts are stored
        for the next comparison, and block hashes that a new tip invalidates are forgotten.
        """
        previous, self.facts = self.facts, facts
        report_all = is_key_frame or self._repeat_facts
        self._repeat_facts = False
        changed = {name: value for name, value in facts.items() if report_all or previous.get(name) != value}
        for name, tip in changed.items():
            # A block-valued fact is [height, hash].
            if isinstance(tip, list) and isinstance(tip[0], int):
                self._forget_abandoned(name, tip[0], tip[1])
        vanished_names = previous.keys() - facts.keys()
        return changed | dict.fromkeys(vanished_names)

    def _forget_abandoned(self, fact: str, height: int, digest: str) -> None:
        """Forget the journalled hashes that a node's new tip invalidates, so that they are journalled again.

        The judge discards the same ones: another hash at the tip's height, and all blocks above a tip that
        fell.
        """
        hashes = self.hashes.get(fact, {})
        if height in hashes and hashes[height] != digest:
            del hashes[height]
        tip_fell = height < self._tips.get(fact, height)
        if tip_fell:
            self.hashes[fact] = {
                stored_height: stored_hash
                for stored_height, stored_hash in hashes.items()
                if stored_height <= height
            }
        self._tips[fact] = height

    def _changed_times(self, is_key_frame: bool) -> dict[str, float | None]:
        """Return the entry's ``observed`` field, which tells the judge how old the node's facts are.

        A fact is normally as recent as the sample, and needs no time. But a query that is polled every 10 s,
        for example, has older facts. Their times are returned when they change, and in every key frame. A
        fact maps to None once it no longer needs a time.
        """
        previous = self._observed
        if not previous and not any(query.predates_sample for query in self._polled):
            return {}
        times = self._observed = event_times(self.queries)
        changed = {
            name: observed_at
            for name, observed_at in times.items()
            if is_key_frame or previous.get(name) != observed_at
        }
        no_longer_older = {name: None for name in previous if name not in times}
        return {**changed, **no_longer_older}

    def _new_points(self) -> dict[str, list[Any]]:
        """Return the blocks that the journal does not have yet, by fact, and remember them as journalled.

        A *point* is a block as [height, hash]. It is new if the journal has no hash, or another hash, at that
        height.
        """
        new_points: dict[str, list[Any]] = {}
        for query in self._polled:
            for fact, points in query.new_points.items():
                hashes = self.hashes.setdefault(fact, {})
                if unreported := [point for point in points if hashes.get(point[0]) != point[1]]:
                    hashes.update(unreported)
                    new_points.setdefault(fact, []).extend(unreported)
        return new_points

    def _confirmed_entry(self, t: float) -> NodeEntry:
        """Return the earlier blocks that the sample at ``t`` found unchanged, and those that it missed."""
        confirmed, denied = {}, {}
        for fact, chain in self.chains.items():
            chain.note_served(t)
            if chain.awaits_reread(t):
                if points := chain.confirmed(t):
                    confirmed[fact] = [[*point] for point in points]
                if points := chain.denied():
                    denied[fact] = [[*point] for point in points]
        entry: NodeEntry = {"confirmed": confirmed} if confirmed else {}
        if denied:
            entry["denied"] = denied
        return entry
