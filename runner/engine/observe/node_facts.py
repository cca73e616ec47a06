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

from faults.agent.queries.model import INVALID_CALL, NOT_SENT
from runner.engine.observe.empty_slots import Lookup
from runner.engine.observe.queries import NodeQuery
from runner.evidence.finality.blocks.points import Point
from runner.observers.facts import inputs_of
from runner.observers.observer import InvalidResponse, Reading
from runner.observers.peer_lists import ERROR_PREFIX, PREFIX, is_peer_fact

MAX_MISSED_POLLS = 2
"""Number of consecutive missed polls after which a query's facts expire."""
NO_RESPONSE_YET = "has not responded yet"
OWN_LIMITS = {
    "too large": "its response is too large for Seatrial; query a smaller endpoint",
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
    status: int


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
    _status: int = field(default=200, kw_only=True)
    _unanswered_samples: int = 0
    """Number of consecutive samples without a response."""
    _read: _ParsedResponse | None = None
    """The last parsed response."""
    _ever_reported: set[str] = field(default_factory=set, kw_only=True)

    def update(self, sample: Mapping[str, Any], t: float, wall_of: WallOf) -> bool:
        """Update this query from the sample at ``t``, and return whether there is anything to journal.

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
            if self.is_responsive is False and key in sample.get("unreported", ()):
                self._set_status(None, NO_RESPONSE_YET)  # its host is late, and the node may be back
                return True
            return self._on_missed_poll()
        self._unanswered_samples = 0
        self.has_completed = True
        # The sample has a send time only for a request that was sent before the sample.
        sent_at = sample["sent"].get(key) if "sent" in sample else None
        if sent_at is None:
            self.sent = t
        else:
            request_age_s = sample["at"] - sent_at
            self.sent = round(t - request_age_s, 6)  # on the run's clock
        self.predates_sample = self.always_predates_sample or sent_at is not None
        if self.definition.is_by_height:
            self.requested_height = _height_as_int(sample.get("asked", {}).get(key))
            self._absent = outcome == "status 404"  # the node says that it has no block at this height
        self._status = sample.get("statuses", {}).get(key, 200)
        if outcome is True or self._status in self.definition.spec.accept:
            self._parse_response(sample, outcome, wall_of)
        else:
            self._on_failure(sample, outcome, wall_of)
        if self._absent and not self.facts and not self.definition.reads_tip:
            self.facts = previous_facts  # an empty slot leaves the latest block in place
        # A send time, new blocks and a requested height are journalled even if the state is the same.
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

    @property
    def stated_values(self) -> object:
        """What the last parsed response states, regardless of when it arrived."""
        return self._read and (self._read.reading.facts, self._read.reading.since)

    @property
    def ages(self) -> list[str]:
        """The facts that are computed from a timestamp in the response."""
        return [name for name in self.facts if self._read and name in self._read.reading.since]

    def points(self, fact: str) -> list[Point]:
        """Return the (height, hash) of every block that the latest sample's response gave for a fact.

        Unlike ``new_points``, the result also has the blocks of a response that only repeats the previous
        one.
        """
        points = self.new_points.get(fact, [])
        last_response = self._read
        # The response to a request for a height always counts as new, so ``new_points`` has its blocks.
        if self.requested_height is None and self.has_new_response and last_response is not None:
            recent_blocks = last_response.reading.points.get(fact, ())
            tip = self.facts.get(fact)
            points = [*recent_blocks, tip]
        return [(point[0], point[1]) for point in points if isinstance(point, list)]

    def result(self, fact: str) -> Lookup:
        """Return ``found``, ``absent`` or ``failed`` for the block at the requested height."""
        if any(height == self.requested_height for height, _ in self.points(fact)):
            return "found"
        return "absent" if self._absent else "failed"

    def read_again(self) -> None:
        """Make the blocks of the next response count as new, even if the node repeats its last response.

        A repeated response is recognized by its cached parse result, so that is dropped. A query by height
        also forgets the block that it last returned.
        """
        self._read = None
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
        """Explain a failed query if Seatrial itself is to blame, as for a response that is too large for it.

        ``outcome`` is the text of the failure. Return an empty string if the node is to blame.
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
        previous_response = self._read
        previous_blocks = previous_response.reading.points if previous_response else None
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
        # An unchanged response reuses the cached reading, so its blocks are the very same object.
        have_blocks_changed = reading.points is not previous_blocks
        if have_blocks_changed or self.requested_height is not None:
            self.new_points = {name: list(points) for name, points in reading.points.items()}
        if self.requested_height is not None:
            # Decide what it means if the response lacks the requested block. After a success or a "no such
            # block" error, the block does not exist (``_absent``). After any other error, the lookup failed.
            if reading.error:
                self._absent = bool(_NO_BLOCK.search(reading.error))
            else:
                self._absent = outcome is True
            facts = self._record_history(facts)
        elif not self.definition.is_by_height:
            # Height 0 without a hash is no value on a new chain. After a block, it is a fall.
            self._ever_reported.update(facts)
            facts |= {name: 0 for name in reading.blockless if name in self._ever_reported}
        self._set_status(True, reading.problem, facts)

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
        """Update the facts from a log line that matches this query, and was written at the time ``t``.

        Return only the facts that the line itself states. The stored facts also include the clock offset and
        ages, which are computed from timestamps in the line. For those, ``wall_of`` converts ``t`` to the
        true wall-clock time on the node's host.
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
        """Add the blocks of a response by height to ``new_points``, and return the facts to report.

        A fact must not go back only because an old block was fetched. For example, if the fact is at block 20
        and the response has block 17, then 17 is added, but the fact stays at 20. A block is the list
        [height, hash]. Other facts are returned unchanged.
        """
        result = dict(facts)
        for name, value in facts.items():
            if isinstance(value, list):
                self.new_points.setdefault(name, [value])
                previous_block = value if self.definition.reads_tip else self.facts.get(name, value)
                result[name] = max(value, previous_block, key=lambda block: int(block[0]))
        return result

    def _reading(self) -> Reading:
        """Parse the latest response body, reusing the result if the body, height and status are the same."""
        cached = self._read
        request = self.requested_height, self._status
        if cached and cached.body is self._body and (cached.requested_height, cached.status) == request:
            return cached.reading
        previous_reading = cached.reading if cached else None  # its facts are reused if they are unchanged
        reading = self.definition.observer.reading(
            self._body, self.requested_height, previous_reading, self._status
        )
        self._read = _ParsedResponse(self._body, self.requested_height, reading, self._status)
        return reading

    def _set_status(self, is_responsive: bool | None, why: str, facts: dict[str, Any] | None = None) -> None:
        """Set whether the node responds (None if unknown), the error text, and the current facts."""
        self.is_responsive, self.why, self.facts = is_responsive, why, facts or {}


def _height_as_int(height: Any) -> int | None:
    """Convert a requested height, which may be a hexadecimal string, to an integer."""
    return int(height, 16) if isinstance(height, str) else height


def facts_at(reading: Reading, node: str, stamp: float | None, wall_of: WallOf) -> dict[str, Any]:
    """Return the facts of a parsed response, including those that depend on when it arrived.

    ``stamp`` is the time of the response, and ``wall_of`` converts it to the true wall-clock time on the
    node's host. If the response has the node's own clock, its offset from the true time becomes
    ``clock_error``. Timestamps of past events become ages in seconds.
    """
    facts = {name: value for name, value in reading.facts.items() if value is not None}
    node_clock_s, past_timestamps = reading.wall_s, reading.since
    if stamp is not None and node_clock_s is not None:
        facts["clock_error"] = round(node_clock_s - wall_of(node, stamp), 3)
    if stamp is not None and past_timestamps:
        now = wall_of(node, stamp)
        facts |= {name: round(now - timestamp, 3) for name, timestamp in past_timestamps.items()}
    return facts


def initial_states(queries: Sequence[NodeQuery], round_s: float) -> list[QueryState]:
    """Create the initial state of each query. ``round_s`` is the interval between samples."""
    states = []
    for query in queries:
        samples_per_poll = max(1, round(query.every_s / round_s))
        samples_per_timeout = math.ceil((query.timeout_s or 0.0) / round_s)
        # The query's facts expire after this many samples in a row without a response.
        max_missed_samples = MAX_MISSED_POLLS * samples_per_poll + samples_per_timeout
        # Facts are normally older than the sample if they are polled less often or have their own timeout.
        predates_sample = query.every_s > round_s or query.timeout_s is not None
        states.append(QueryState(query, max_missed_samples, always_predates_sample=predates_sample))
    return states


def incomplete_reason(states: Sequence[QueryState]) -> str:
    """Return the error that explains why a node's facts are incomplete, or an empty string.

    ``states`` are the node's queries. The first query decides whether the node counts as responding, so its
    error comes first. Otherwise, return the first error of another query. On-demand queries are skipped, and
    so are queries that provide only the node's ID or peer lists.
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
    if query.is_responsive:
        return query.why
    spec = query.definition.spec
    may_accept = spec.http and not (spec.rpc or spec.preset or spec.accept or query.definition.is_by_height)
    hint = "; to read it, add 'accept: [503]'" if may_accept and query.why == "status 503" else ""
    return f"query {query.definition.observer.name} failed: {query.why}{hint}"


def fact_errors(queries: Sequence[QueryState], facts: Mapping[str, Any]) -> dict[str, str]:
    """Explain why facts are missing from ``facts``: return the error for each, by the fact's name.

    A missing fact gets the error of the query that should have provided it. A derived fact, which is computed
    from other facts, gets the error of its first failed input. The node's ID and peer lists are left out.
    """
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

    Direct queries come first, then queries by height (first that for the tip), and derived facts last.
    """

    def rank(query: NodeQuery) -> tuple[bool, ...]:
        return query.spec.is_derived, query.is_by_height, not query.reads_tip

    return sorted(queries, key=lambda state: rank(state.definition))


def event_times(states: Sequence[QueryState]) -> dict[str, float]:
    """Return when each fact was observed, for the facts that may be older than the sample.

    For example, if a query is polled every 10 s, its facts have the time of its last request. A derived fact,
    which is computed from other facts, is as old as its oldest input. An input counts even if the response
    lacked it, because its absence was observed at that time.
    """
    return _oldest_by_fact(states, lambda state: state.sent if state.predates_sample else math.inf)


def polling_intervals_s(states: Sequence[QueryState]) -> dict[str, float]:
    """Return how often each fact is polled, for the facts that are normally older than the sample."""
    previous_polls = _oldest_by_fact(
        states, lambda state: -state.definition.every_s if state.always_predates_sample else math.inf
    )
    return {name: -t for name, t in previous_polls.items()}


def _oldest_by_fact(states: Sequence[QueryState], time_of: Callable[[QueryState], float]) -> dict[str, float]:
    as_recent_as_sample = math.inf
    times: dict[str, float] = {}  # of the reported facts
    declared_times: dict[str, float] = {}  # of every fact that a query declares, whether reported or not
    for state in by_precedence(states):
        if state.definition.spec.is_derived:
            # The inputs come from earlier queries. The time of a reported fact overrides its declared time.
            input_times = declared_times | times
            for name in state.facts:
                inputs = inputs_of(state.definition.spec.facts[name], input_times)
                times.setdefault(
                    name, min((input_times[fact] for fact in inputs), default=as_recent_as_sample)
                )
        else:
            observed_at = time_of(state)
            # The right side of ``|`` wins, so a fact keeps the time of the first query that has it.
            times = dict.fromkeys(state.facts, observed_at) | times
            declared_times = dict.fromkeys(state.definition.observer.facts, observed_at) | declared_times
    return {name: observed_at for name, observed_at in times.items() if observed_at < as_recent_as_sample}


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
    """Keep a block that was fetched by height from being mistaken for the node's current tip.

    ``state`` is a query by height, and ``states`` are all of the node's queries. Two kinds of facts are
    removed from ``state``. The first is a block fact that a regular query provides, even if that query has
    failed. The second is a block above ``tip_height``, if that is known, because the node has abandoned such
    a block.
    """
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
    """Combine the facts of a node's queries into one mapping. The first query that reports a fact wins.

    Regular queries come first, then queries by height, and derived facts last. The last two depend on the
    facts merged so far, so their ``facts`` are updated here: a query by height loses its outdated blocks, and
    derived facts are computed again.
    """
    merged: dict[str, Any] = {}
    tips: dict[str, Any] = {}
    for state in by_precedence(states):
        if state.definition.reads_tip:
            tips = tips | state.facts
        elif tips and state.definition.is_by_height:  # it must not go back if the tip's next lookup fails
            state.facts = state.facts | {
                name: tips[name] for name in state.definition.observer.points & tips.keys()
            }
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
    """Return facts that explain why the peer lists of a failed query are missing from ``facts``.

    Each peer graph has a fact with the node's peers, named ``PREFIX`` + graph. If the query should have
    provided that fact and it is missing, the result has the query's error under ``ERROR_PREFIX`` + graph.
    """
    return {
        ERROR_PREFIX + fact.removeprefix(PREFIX): state.why
        for fact in state.definition.observer.facts
        if fact.startswith(PREFIX) and fact not in facts
    }
