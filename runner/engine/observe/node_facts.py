"""Merges the responses to a node's queries into its current facts.

A fact expires when the latest response lacks it, or when its query stops getting responses.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from faults.agent.monitor.queries.model import NOT_SENT
from faults.agent.monitor.queries.runner_calls import INVALID_CALL, RELAY_LATE
from runner.engine.observe.empty_slots import Lookup
from runner.engine.observe.queries import NodeQuery
from runner.observers.facts import inputs_of
from runner.observers.observer import InvalidResponse, Reading
from runner.observers.peer_lists import ERROR_PREFIX, PREFIX, is_peer_fact
from runner.predicates.snapshot import Point

MAX_MISSED_POLLS = 2
"""Number of consecutive missed polls after which a query's facts expire."""
NO_RESPONSE_YET = "has not responded yet"
OWN_LIMITS = {
    "too large": "its response is too large for Seatrial; query a smaller endpoint",
    RELAY_LATE: "the runner or its link to the agent delayed the gRPC call; increase 'timeout'",
    "status 429": "status 429: it rate-limits Seatrial's polling; increase 'every'",
}
"""Outcomes that are no evidence about the node → the reason in the journal."""
_NO_BLOCK = re.compile(r"not.?found|no (such )?block|unknown block|skipped|null round|empty", re.IGNORECASE)

CLOCK_JITTER_S = 0.005
"""Smaller changes in clock offset are ignored as response jitter; otherwise every sample would journal every
node.
"""

WallOf = Callable[[str, float], float]


class _ParsedResponse(NamedTuple):
    body: str
    requested_height: int | None
    reading: Reading


@dataclass
class QueryState:
    """The state of one query. ``is_responsive`` is None while it is unknown whether the node responds."""

    definition: NodeQuery
    max_missed_samples: int
    """Number of consecutive samples without a response after which the facts expire."""
    always_predates_sample: bool = False
    """Whether the query's facts are normally older than the sample."""
    is_responsive: bool | None = None
    why: str = ""
    facts: dict[str, Any] = field(default_factory=dict)
    new_points: dict[str, list[Any]] = field(default_factory=dict)
    """Recent points from the latest response."""
    has_completed: bool = False
    """Whether the query has ever completed, successfully or not."""
    requested_height: int | None = None
    """The height requested for the latest response."""
    has_new_response: bool = False
    """Whether the latest sample brought a readable response."""
    sent: float = -math.inf
    """When the request behind ``facts`` was sent, on the run's clock."""
    predates_sample: bool = False
    """Whether the journal must state ``sent``."""
    response: Literal["none", "error", "invalid"] = field(default="none", kw_only=True)
    """What the node sent instead of a usable response."""
    _absent: bool = False
    """Whether a block that the latest response lacks does not exist, according to the node."""
    _logged: dict[str, float] = field(default_factory=dict)
    """When each fact was logged."""
    _body: str = ""
    _unanswered_samples: int = 0
    """Number of consecutive samples without a response."""
    _read: _ParsedResponse | None = None
    """The last parsed response."""

    def update(self, sample: Mapping[str, Any], t: float, wall_of: WallOf) -> bool:
        """Update this query's state from the sample at ``t``, and return whether anything changed.

        The sample has several mappings by query key: ``answers`` (outcomes), ``bodies`` (omitted if
        unchanged), ``sent`` (request times) and ``asked`` (requested heights). ``wall_of`` converts a
        timestamp to the true wall-clock time on a node's host.
        """
        key = self.definition.key
        # An on-demand query that has no response now, and had none last time, has nothing to update.
        if (
            self.definition.on_demand
            and self.requested_height is None
            and key not in sample.get("answers", ())
        ):
            return False  # the usual case, at every node of a large network
        previous_facts = self.facts
        previous_state = self.is_responsive, self.why, previous_facts, self.predates_sample
        self.new_points = {}
        self.requested_height = None
        self.has_new_response = False
        self._body = sample.get("bodies", {}).get(key, self._body)
        # The outcome is True for a success, a text for a failure, and None if no response has come.
        outcome = sample.get("answers", {}).get(key)
        if outcome is None:
            return self._on_missed_poll()
        self._unanswered_samples = 0
        self.has_completed = True
        # A response that is older than the sample carries its own send time, which the journal must state.
        # That time is on the clock of ``sample["at"]``, so convert it to the run's clock by way of its age.
        sent_at = sample["sent"].get(key) if "sent" in sample else None
        self.sent = t if sent_at is None else round(t - (sample["at"] - sent_at), 6)
        self.predates_sample = self.always_predates_sample or sent_at is not None
        if self.definition.is_by_height:
            self.requested_height = _height_as_int(sample.get("asked", {}).get(key))
            self._absent = outcome == "status 404"  # the node says that it has no block at this height
        if outcome is True:
            self._parse_response(sample, outcome, wall_of)
        else:
            self._on_failure(sample, outcome, wall_of)
        if self._absent and not self.facts:
            self.facts = previous_facts  # an empty slot leaves the latest block in place
        # Blocks, and a send time that the journal must state, are news even if the state is the same.
        is_new = self.predates_sample or bool(self.new_points) or self.requested_height is not None
        return is_new or previous_state != (self.is_responsive, self.why, self.facts, self.predates_sample)

    def _on_failure(self, sample: Mapping[str, Any], outcome: str, wall_of: WallOf) -> None:
        """Set the status of a query that failed with an ``outcome`` such as "timeout" or "status 500"."""
        if limit_reason := self._observer_limit_reason(outcome):
            # A failure caused by Seatrial's own limits leaves it unknown whether the node responds.
            self._set_status(None, limit_reason)
        elif self.definition.observer.tells_errors and outcome.startswith("status"):
            # With ``tells_errors``, the body is worth parsing even after an HTTP error status.
            self._parse_response(sample, outcome, wall_of)
        else:
            self._set_status(False, str(outcome))
            self.response = "error" if outcome.startswith("status") else "none"

    @property
    def failed(self) -> bool:
        """Whether there is no usable response, or only one with an error."""
        return not self.is_responsive or bool(self._read and self._read.reading.error)

    def points(self, fact: str) -> list[Point]:
        """Return all blocks, as (height, hash), of a fact in the latest sample's response, new or not."""
        points = self.new_points.get(fact, [])
        # ``new_points`` is empty if a response repeats the previous one. So, unless a height was requested,
        # take the recent blocks from the parsed response (``_read``), and add the fact's value, the tip.
        if self.requested_height is None and self.has_new_response and self._read is not None:
            points = [*self._read.reading.points.get(fact, ()), self.facts.get(fact)]
        return [(point[0], point[1]) for point in points if isinstance(point, list)]

    def result(self, fact: str) -> Lookup:
        """Return ``found``, ``absent`` or ``failed`` for the block at the requested height."""
        if any(height == self.requested_height for height, _ in self.points(fact)):
            return "found"
        return "absent" if self._absent else "failed"

    def read_again(self) -> None:
        """Treat the blocks of the next response as new, even if its body is unchanged.

        A query by height also forgets the block that it last returned.
        """
        self._read = None  # drop the cached parse result
        if self.definition.is_by_height:
            self.facts = {}

    def discard(self, before: float) -> None:
        """Drop a response that was requested before the node restarted.

        ``before`` is the restart time. A regular query (not by height) then counts as unanswered again.
        """
        if self.sent < before:
            self._read = self.requested_height = None
            self.has_new_response = False
            self.facts, self.new_points = {}, {}
            if self.is_responsive and not self.definition.is_by_height:
                self._set_status(None, NO_RESPONSE_YET)

    def _observer_limit_reason(self, outcome: str) -> str:
        """Return the reason to report if a query failed through Seatrial's own limits, not through the node.

        ``outcome`` is the text of the failure. Return an empty string if the failure is the node's.
        """
        if self.definition.spec.command and outcome == "timeout":
            return "the observer command timed out; increase 'timeout'"
        if outcome.startswith((INVALID_CALL, NOT_SENT)):  # these texts already give the reason
            return outcome
        return OWN_LIMITS.get(outcome, "")

    def _parse_response(self, sample: Mapping[str, Any], outcome: bool | str, wall_of: WallOf) -> None:
        """Extract the facts and blocks from a response body, and set the query's status.

        ``outcome`` is True for a success, or the text of an error status whose body may still be readable.
        ``wall_of`` converts a timestamp to the true wall-clock time on a node's host.
        """
        key = self.definition.key
        old_points = self._read.reading.points if self._read else None
        try:
            reading = self._reading()
        except InvalidResponse as error:
            self._set_status(False, str(error) if outcome is True else str(outcome))
            self.response = "invalid" if outcome is True else "error"
            return
        self.has_new_response = True
        # The clock offset depends on the time of the response, so recompute it even for an unchanged body.
        timestamp = sample.get("stamps", {}).get(key, sample.get("at"))
        facts = facts_at(reading, self.definition.node, timestamp, wall_of)
        self._suppress_clock_jitter(facts)
        # Blocks count as new if they were requested by height, or if the response has changed. An unchanged
        # response reuses the cached reading, so its ``points`` are the same object.
        if reading.points is not old_points or self.requested_height is not None:
            self.new_points = {name: list(points) for name, points in reading.points.items()}
        # If the response lacks the requested block, that block counts as nonexistent (``_absent``) only after
        # a success or a "no such block" error.
        if self.requested_height is not None:
            if reading.error:
                self._absent = bool(_NO_BLOCK.search(reading.error))
            else:
                self._absent = outcome is True
            facts = self._record_history(facts)
        self._set_status(True, reading.why, facts)

    def _suppress_clock_jitter(self, new_facts: dict[str, Any]) -> None:
        """Put the previous clock offset into ``new_facts`` if it has changed by less than ``CLOCK_JITTER_S``.

        Otherwise the jitter would be journalled with every sample.
        """
        old_offset, new_offset = self.facts.get("clock_error"), new_facts.get("clock_error")
        if old_offset is None or new_offset is None:
            return
        if abs(new_offset - old_offset) < CLOCK_JITTER_S:
            new_facts["clock_error"] = old_offset

    def add_log_line(self, line: str, t: float, wall_of: WallOf) -> Mapping[str, Any]:
        """Update the facts from a matching log line of the time ``t``, and return the facts that it states.

        The clock offset and ages, which are computed from the line's timestamps, are stored but not returned.
        ``wall_of`` converts ``t`` to the true wall-clock time on the node's host.
        """
        reading = self.definition.observer.reading(line)
        facts = facts_at(reading, self.definition.node, t, wall_of)
        self.facts |= facts
        self._logged |= dict.fromkeys(facts, t)
        return reading.facts

    def forget(self, before: float) -> None:
        """Drop facts that were logged before the current process started."""
        self.facts = {name: value for name, value in self.facts.items() if self._logged[name] >= before}

    def _on_missed_poll(self) -> bool:
        """Handle a sample without a response to this query; return whether its state changed.

        At first the facts are only marked as older than the sample. After too many such samples in a row they
        expire; otherwise a hung node's old facts would count until the query timed out.
        """
        self._unanswered_samples += 1
        # Queries by height are sent only on demand, so they never expire. A query that has failed or never
        # responded keeps its status.
        if self.definition.is_by_height or not (self.has_completed and self.is_responsive):
            return False
        if self._unanswered_samples >= self.max_missed_samples:
            self._set_status(None, NO_RESPONSE_YET)
            return True
        has_changed = not self.predates_sample
        self.predates_sample = True
        return has_changed

    def _record_history(self, facts: Mapping[str, Any]) -> dict[str, Any]:
        """Record blocks fetched by height as history, and keep the highest as the fact's value.

        The blocks go into ``new_points``. A block is [height, hash]; other facts are returned unchanged.
        """
        result = dict(facts)
        for name, value in facts.items():
            if isinstance(value, list):
                self.new_points.setdefault(name, [value])
                result[name] = max(value, self.facts.get(name, value), key=lambda point: int(point[0]))
        return result

    def _reading(self) -> Reading:
        """Parse the latest response body, reusing the result if the body and height are the same."""
        cached = self._read
        if cached and cached.body is self._body and cached.requested_height == self.requested_height:
            return cached.reading
        previous_reading = cached.reading if cached else None  # its facts are reused if they are unchanged
        reading = self.definition.observer.reading(self._body, self.requested_height, previous_reading)
        self._read = _ParsedResponse(self._body, self.requested_height, reading)
        return reading

    def _set_status(self, is_responsive: bool | None, why: str, facts: dict[str, Any] | None = None) -> None:
        """Set whether the node responds (None if unknown), the error text, and the current facts."""
        self.is_responsive, self.why, self.facts = is_responsive, why, facts or {}


def _height_as_int(height: Any) -> int | None:
    """Convert a requested height, which may be a hexadecimal string, to an integer."""
    return int(height, 16) if isinstance(height, str) else height


def facts_at(reading: Reading, node: str, stamp: float | None, wall_of: WallOf) -> dict[str, Any]:
    """Return a reading's facts, with timestamps converted to clock offset and ages in seconds.

    ``stamp`` is the time of the response, and ``wall_of`` converts it to true wall-clock time on the node's
    host. ``reading.wall_s`` is the node's own clock, and ``reading.since`` has the timestamps to turn into
    ages.
    """
    facts = {name: value for name, value in reading.facts.items() if value is not None}
    if stamp is not None and reading.wall_s is not None:
        facts["clock_error"] = round(reading.wall_s - wall_of(node, stamp), 3)
    if stamp is not None and reading.since:
        now = wall_of(node, stamp)
        facts |= {name: round(now - since, 3) for name, since in reading.since.items()}
    return facts


def initial_states(queries: Sequence[NodeQuery], round_s: float) -> list[QueryState]:
    """Create the initial state of each query. A round is one sample, and ``round_s`` their interval."""
    states = []
    for query in queries:
        rounds_per_poll = max(1, round(query.every_s / round_s))
        # Facts expire after this many samples without a response: the tolerated polls, plus the timeout.
        max_missed_rounds = MAX_MISSED_POLLS * rounds_per_poll + math.ceil((query.timeout_s or 0.0) / round_s)
        # Facts are normally older than the sample if they are polled less often or have their own timeout.
        predates_sample = query.every_s > round_s or query.timeout_s is not None
        states.append(QueryState(query, max_missed_rounds, always_predates_sample=predates_sample))
    return states


def incomplete_reason(states: Sequence[QueryState]) -> str:
    """Return why a node's facts are incomplete, or an empty string if no query failed.

    The first query decides whether the node counts as responding, so its error text (``why``) takes
    precedence. Among the others, on-demand queries and those that provide only peer facts are ignored.
    """
    first = states[0]
    if first.is_responsive is not True or first.why:
        return first.why
    for state in states[1:]:
        if (
            state.why
            and not state.definition.on_demand
            and not all(map(is_peer_fact, state.definition.observer.facts))
        ):
            return _query_error(state)
    return ""


def _query_error(query: QueryState) -> str:
    """Return a query's error, naming the query if it got no usable response."""
    return query.why if query.is_responsive else f"query {query.definition.observer.name} failed: {query.why}"


def fact_errors(queries: Sequence[QueryState], facts: Mapping[str, Any]) -> dict[str, str]:
    """Return, for each missing fact, the error of the query that provides it or one of its inputs."""
    errors: dict[str, str] = {}
    for query in by_precedence(queries):
        query_settings = query.definition.spec
        for name in query.definition.observer.facts:
            if name in facts or is_peer_fact(name):
                continue
            if query_settings.is_derived and (failed_inputs := inputs_of(query_settings.facts[name], errors)):
                errors.setdefault(name, errors[failed_inputs[0]])
            elif query.why and not query.definition.on_demand:
                errors.setdefault(name, _query_error(query))
    return errors


def by_precedence(queries: Sequence[QueryState]) -> list[QueryState]:
    """Sort queries so that the first to report a fact provides it.

    Direct queries come first, then queries by height, and derived facts last.
    """
    return sorted(
        queries, key=lambda query: (query.definition.spec.is_derived, query.definition.is_by_height)
    )


def event_times(states: Sequence[QueryState]) -> dict[str, float]:
    """Return the observation time of each fact that may be older than the sample.

    A derived fact is as old as its oldest input, including an input that a response lacked.
    """
    # An infinite time stands for "as recent as the sample". Existing entries are never overwritten (they are
    # on the right of each ``|``), so the query with precedence wins.
    times: dict[str, float] = {}  # of the reported facts
    declared_times: dict[str, float] = {}  # of every fact that a query declares, whether reported or not
    for state in by_precedence(states):
        if state.definition.spec.is_derived:
            # The inputs come from earlier queries. The time of a reported fact overrides its declared time.
            input_times = declared_times | times
            for name in state.facts:
                inputs = inputs_of(state.definition.spec.facts[name], input_times)
                times.setdefault(name, min((input_times[fact] for fact in inputs), default=math.inf))
        else:
            observed_at = state.sent if state.predates_sample else math.inf
            times = dict.fromkeys(state.facts, observed_at) | times
            declared_times = dict.fromkeys(state.definition.observer.facts, observed_at) | declared_times
    return {name: observed_at for name, observed_at in times.items() if observed_at < math.inf}


def _derive_facts(
    query: QueryState, facts: Mapping[str, Any], queries: Sequence[QueryState]
) -> dict[str, Any]:
    """Compute the facts that ``query`` derives from the node's other ``facts``.

    ``queries`` are all of the node's queries. A derived fact is omitted if one of its inputs is missing
    because a query failed: such an input is unknown, which is not the same as ``null``.
    """
    failed = (other for other in queries if other.definition.is_polled and other.failed)
    unknown = {name for other in failed for name in other.definition.observer.facts} - facts.keys()
    # The observer reads the other facts as if they were a JSON response.
    derived = query.definition.observer.reading(json.dumps(facts)).facts
    return {
        name: value
        for name, value in derived.items()
        if not inputs_of(query.definition.spec.facts[name], unknown)
    }


def _drop_outranked_blocks(state: QueryState, states: Sequence[QueryState], tip_height: object) -> None:
    """Remove the facts of ``state``, a query by height, that must not be reported as the node's own.

    These are the block facts that another of the node's queries (``states``) is meant to provide, and blocks
    above ``tip_height`` if that is known.
    """
    # An old block must not stand in for a tip whose own query failed.
    tip_facts = {
        fact
        for other in states
        if not other.definition.is_by_height
        for fact in other.definition.observer.points
    }
    state.facts = {name: value for name, value in state.facts.items() if name not in tip_facts}
    # A value that is a list is a block: [height, hash].
    if state.facts and isinstance(tip_height, int):
        state.facts = {
            name: value
            for name, value in state.facts.items()
            if not isinstance(value, list) or value[0] <= tip_height
        }


def merge_facts(states: Sequence[QueryState]) -> dict[str, Any]:
    """Merge the facts of all queries; the first query that reports a fact wins.

    Blocks fetched by height rank below the node's own report of its tip. A block above that tip belongs to an
    abandoned fork and is dropped. This also updates the ``facts`` of queries by height and derived queries.
    """
    merged: dict[str, Any] = {}
    for state in by_precedence(states):
        if state.definition.is_by_height and state.facts:
            _drop_outranked_blocks(state, states, tip_height=merged.get("height"))
        if state.definition.spec.is_derived:
            state.facts = _derive_facts(state, merged, states)
        for name, value in state.facts.items():
            merged.setdefault(name, value)
        if state.why:  # the query reported an error
            merged |= _peer_list_errors(state, merged)
    return merged


def _peer_list_errors(state: QueryState, facts: Mapping[str, Any]) -> dict[str, str]:
    """Return a query's error once for each of its peer lists that is missing from ``facts``.

    A peer list is the fact ``PREFIX`` + graph name, and its error is the fact ``ERROR_PREFIX`` + graph name.
    """
    return {
        ERROR_PREFIX + fact.removeprefix(PREFIX): state.why
        for fact in state.definition.observer.facts
        if fact.startswith(PREFIX) and fact not in facts
    }
