"""Implements a scenario's ``observe``: configures the monitor processes and consumes their samples.

``queries`` builds the queries, and ``sampler`` converts the responses.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from runner.engine.credentials import CredentialUnavailable, Substitute, missing_variables
from runner.engine.observe import queries
from runner.engine.observe.chain_audit import Fetch, audit
from runner.engine.observe.grpc_checks import grpc_problems
from runner.engine.observe.height_schedule import HeightSchedule
from runner.engine.observe.queries import WatchedFacts
from runner.engine.observe.sampler import Sampler
from runner.engine.observe.udp_edges import UdpEdges
from runner.evidence.observed.visibility import resolution_s
from runner.judge.signals.expressions import expressions, leaves
from runner.networks import command_variables
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver, NetworkError, group_of
from runner.networks.node_files import NodeSubstitution
from runner.observers import fact_parameters
from runner.predicates.facts.node_bounds import DEPTHS
from runner.records.events.nodes import StartedEvent
from runner.records.events.observations import NodeAudit, SampleEvent
from runner.records.events.run import AnewEvent, RunEvent, SteadyEvent, StepEvent
from runner.records.events.union import typed
from runner.scenario.model import Named, Scenario
from runner.scenario.observers.layers import declarations
from runner.scenario.timeline.request_steps import step_queries

AUTH_FAILURES = ("status 401", "status 403", "TLS: ")
"""Responses that suggest that a node's credentials have changed."""
HEIGHTS_TIMEOUT_S = 0.5
"""Timeout of a ``heights`` or ``amend`` request, kept short so that it cannot delay faults."""
PATTERN_PREFIX = "observe: "
"""ID prefix that distinguishes observers' log patterns from those of predicates."""


class Observation:
    """Polls the nodes through the monitor processes and keeps their last known state."""

    def __init__(self, scenario: Scenario, names: tuple[str, ...]) -> None:
        """Prepare the queries for the nodes ``names``. Nothing is polled until ``begin`` is called."""
        self._scenario, self._names = scenario, names
        self._helpers = [name for group in scenario.network.groups if group.helper for name in group.members]
        self._folder = Path(scenario.folder)
        self._queries = queries.build_queries(scenario, names)
        self.sampling_interval_s = queries.sampling_interval_s(self._queries)
        self._sampler = Sampler(names, self._queries)
        self._schedule = HeightSchedule(self._sampler.records)
        self._last_sample_at = 0.0
        self._watched = _watched(scenario)
        self._planned_starts: dict[str, float] = {}
        """Fault → its planned start time."""
        self._pending_starts: dict[str, float] = {}
        """Fault → its start time, until the first sample after that time."""
        self._pending_ends: dict[str, float] = {}
        """Fault → its end time, until the first sample after that time."""
        self._started = False
        all_queries = [query for node_queries in self._queries.values() for query in node_queries]
        self._query_by_key: dict[str, queries.NodeQuery] = {}
        self._sent_entries: list[dict[str, Any]] = []
        """The query definitions that were last sent to the monitor processes."""
        self._parameterized_entries: dict[str, dict[str, Any]] = {}
        """The entries of ``_sent_entries`` that take facts as parameters, by key."""
        self._sent_fact_fields: dict[str, dict[str, Any]] = {}
        """Query key → its request fields with the facts filled in, as last sent to the monitor processes."""
        self._credential_errors: dict[str, str] = {}
        """Query key → why its credentials are unavailable."""
        self._has_auth_failure = False
        self.patterns = {
            PATTERN_PREFIX + query.spec.log: query.spec.log
            for query in all_queries
            if query.spec.log is not None
        }
        """The observers' log patterns by ID."""

    def check(self) -> list[str]:
        """Return a problem for each unset environment variable and each unusable gRPC query."""
        specs = [query.spec for queries in self._queries.values() for query in queries]
        step_problems = grpc_problems(step_queries(self._scenario), self._folder, "request")
        return list(
            dict.fromkeys([*missing_variables(specs), *grpc_problems(specs, self._folder), *step_problems])
        )

    def begin(self, driver: Driver, *, swept: bool) -> None:
        """Tell the monitor processes what to poll, and how often. Raises LinkError, NetworkError.

        Call this again to resend all queries, for example after nodes have moved. With ``swept``, every
        sample includes a reachability scan.
        """
        if not self._started:
            self._substitute_variables(driver)
        self._sent_entries = self._entries(driver)
        # Remember the queries that take a node's facts as parameters, which ``update_queries`` keeps current.
        by_key = self._query_by_key = {query.key: query for own in self._queries.values() for query in own}
        self._parameterized_entries = {
            entry["key"]: entry for entry in self._sent_entries if by_key[entry["key"]].parameters
        }
        self._sent_fact_fields = self._bind_facts()
        driver.link.request(
            "observe",
            monitor=True,
            every=self.sampling_interval_s,
            fetch=list(self._requests().values()),
            sockets=True,
            udp=self._udp_request(),
            sweep=swept,
            processes=True,
        )

    def _bind_facts(self) -> dict[str, dict[str, Any]]:
        """Return, by query key, the request fields with the nodes' current facts filled in."""
        records = self._sampler.records
        return {
            key: fact_parameters.bind(entry, records[entry["node"]].facts)
            for key, entry in self._parameterized_entries.items()
        }

    def _requests(self) -> dict[str, dict[str, Any]]:
        """Return the query definitions by key, with the latest fact values filled into their parameters."""
        return {
            entry["key"]: entry | self._sent_fact_fields.get(entry["key"], {}) for entry in self._sent_entries
        }

    def _udp_request(self) -> dict[str, Any] | None:
        """Return the settings with which the monitor processes find peer connections over UDP.

        By default, they detect by themselves whether the nodes use UDP. A scenario can list the ports
        instead, and an empty list turns UDP monitoring off, which returns None.
        """
        udp = self._scenario.network.udp
        if udp is None:
            return {"automatic": True, "helpers": self._helpers}
        return None if udp.ports == [] else {"ports": udp.ports}

    def _substitute_variables(self, driver: Driver) -> None:
        """Rebuild the queries with each node's variables substituted in its fact paths.

        Also rebuild the sampler and the height schedule, which depend on the queries, and mark the
        observation as started. Raises NetworkError for an unknown variable.
        """
        try:
            self._queries = queries.build_queries(
                self._scenario, self._names, node_substitutions(driver), self._watched
            )
        except command_variables.UnknownVariable as error:
            raise NetworkError(f"'observe': {error}") from None
        udp = UdpEdges(self._names, self._scenario.network.udp, self._helpers)
        self._sampler = Sampler(self._names, self._queries, self._watched, udp)
        self._started = True
        self._schedule = HeightSchedule(self._sampler.records)

    def _entries(self, driver: Driver) -> list[dict[str, Any]]:
        """Return the monitor process's query definitions, with current credentials where available.

        A query whose credentials cannot be read is defined without them, and the reason is kept in
        ``_credential_errors``. Raises NetworkError for an unknown variable.
        """
        entries = []
        self._credential_errors = {}
        substitutions = node_substitutions(driver)
        for node in driver.nodes:
            substitute = substitutions[node.name]
            polled_queries = [query for query in self._queries[node.name] if query.is_polled]
            for query in polled_queries:
                try:
                    entry = queries.fetch_entry(
                        query, self.sampling_interval_s, self._folder, node.address, substitute
                    )
                except CredentialUnavailable as error:
                    entry = queries.entry_without_credentials(
                        query, self.sampling_interval_s, node.address, substitute
                    )
                    entry |= queries.descriptor_fields(query.spec, self._folder)
                    self._credential_errors[query.key] = str(error)
                except command_variables.UnknownVariable as error:
                    raise NetworkError(f"'observe': {error}") from None
                if query.awaits_parameters or query.reads_tip:
                    entry["after"] = queries.sources_of(query, self._queries[node.name])
                entries.append(entry)
        return entries

    def convert_sample(
        self,
        sample: Mapping[str, Any],
        t: float,
        link: Fleet,
        reach: Mapping[str, Any] | None,
        runs: Mapping[str, bool],
    ) -> SampleEvent:
        """Convert a monitor process's sample to the fields of a journal event.

        ``reach`` is the reachability from heartbeats, if known, and ``runs`` maps nodes to process liveness.
        """
        self._last_sample_at = t
        self._update_anchors(t)  # the pre-fault blocks, which are read again after a fault
        answers = sample.get("answers", {})
        # A query whose credentials could not be read was sent without them. If the node refused it, add that
        # cause to the failure's reason.
        refused = {key: reason for key, reason in answers.items() if str(reason).startswith(AUTH_FAILURES)}
        self._has_auth_failure = bool(refused)
        explained = {
            key: f"{reason}: {self._credential_errors[key]}"
            for key, reason in refused.items()
            if key in self._credential_errors
        }
        explained_sample = {**sample, "answers": {**answers, **explained}}
        return self._sampler.convert(explained_sample, t, link.wall, reach, runs)

    def follow(self, record: Mapping[str, Any]) -> None:
        """Learn from a journal event when faults start and end, and when nodes restart.

        Each node's latest block is saved when a fault starts, and read again when the fault ends. The steady
        state is treated as a start too, so that its blocks are also saved.
        """
        event: RunEvent | SteadyEvent | AnewEvent | StepEvent | StartedEvent = typed(record)
        if event["event"] == "run" and event.get("led"):
            # A client (Chaos Toolkit or the Python API) leads this run. Its expectations are not known yet,
            # so watch both the finalized blocks and reorgs of the head.
            prefixes = self._watched.prefixes | _with_equivalents(self._scenario, ["finalized"])
            self._watched = WatchedFacts(prefixes, frozenset({"head"}))
        elif event["event"] in ("steady", "anew"):  # ``anew``: a new experiment on the same network
            self._pending_starts["(steady state)"] = event["t"]
        elif event["event"] == "step":
            name = event["trial"]  # the name of the fault occurrence
            # If only the fault's end has changed, its pre-fault blocks must not be saved again.
            if self._planned_starts.get(name) != event["start"]:
                self._planned_starts[name] = self._pending_starts[name] = event["start"]
            self._pending_ends[name] = math.inf if event["end"] is None else event["end"]
            self._sampler.add_edges(t for span in event.get("spans") or () for t in span[:2])
        elif event["event"] == "started" and event.get("why") != "first":
            self._sampler.restarted(event["node"], event["t"])
            self._sampler.add_edges([event["t"]])

    def _update_anchors(self, t: float) -> None:
        """Handle the faults that have started or ended since the previous sample, given a new one at ``t``.

        When a fault starts, each node's latest block is saved as an anchor. When the fault ends, that block
        is scheduled to be read again, to check that the node still has it.
        """
        started = _pop_before(self._pending_starts, t)
        ended = _pop_before(self._pending_ends, t)
        if not (started or ended):
            return
        for record in self._sampler.records.values():
            for chain in record.chains.values():
                for name, event_time in started.items():
                    chain.anchor(name, event_time)
                for name, event_time in ended.items():
                    chain.anchors.fault_ended(name, event_time)

    @property
    def awaits_first_blocks(self) -> bool:
        """Whether a reorg at some node could not be measured yet, since no block below its head is known."""
        chains = (chain for record in self._sampler.records.values() for chain in record.chains.values())
        return any(chain.awaits_first_blocks(self._last_sample_at) for chain in chains)

    @property
    def traces_reorgs(self) -> bool:
        """Whether an audit could measure a reorg at any node."""
        records = self._sampler.records.values()
        return any(chain.is_traceable for record in records for chain in record.chains.values())

    def audit(
        self, nodes: Iterable[str], fetch: Fetch, *, only_reorgs: bool = False
    ) -> dict[str, dict[str, NodeAudit]]:
        """Read blocks again from the running ``nodes``; return fact → the nodes of its ``audit`` event."""
        records = {node: self._sampler.records[node] for node in nodes}
        return audit(records, self._requests(), fetch, only_reorgs=only_reorgs)

    def queries_of(self, node: str) -> list[tuple[queries.NodeQuery, Mapping[str, Any] | None]]:
        """Return a node's regular queries with their ``fetch`` entries; None for one that sends nothing."""
        entries = self._requests()
        return [(query, entries.get(query.key)) for query in self._queries[node] if not query.on_demand]

    def preview(self, node: str, responses: Mapping[str, Any], link: Fleet) -> dict[str, Any]:
        """Return the facts that a node would have after these responses, in the form of a sample."""
        return self._sampler.records[node].preview(responses, link.wall)

    def credential_problem(self, query: queries.NodeQuery) -> str:
        """Return why a query is sent without its credentials, or an empty string."""
        return self._credential_errors.get(query.key, "")

    def add_log_line(self, event: Mapping[str, Any], link: Fleet) -> bool:
        """Consume a log line if it matched an observer's pattern; return whether it did."""
        if event["pattern"] not in self.patterns:
            return False
        self._sampler.add_log_line(
            node=event["node"],
            pattern=self.patterns[event["pattern"]],
            line=event["text"],
            t=event["at"],
            wall_of=link.wall,
            skipped=bool(event.get("skipped")),
        )
        return True

    def supply_parameters(self, event: Mapping[str, Any], driver: Driver) -> None:
        """Reply to a ``parameters`` event, so that its queries are sent in their round. Raises LinkError."""
        changes: dict[str, dict[str, Any]] = {}
        for key, ticket in event["tickets"].items():
            query = self._query_by_key[key]
            facts = self.preview(query.node, event, driver.link)
            changes[key] = {"ticket": ticket}
            if entry := self._parameterized_entries.get(key):
                self._sent_fact_fields[key] = fact_parameters.bind(entry, facts)
                changes[key] |= self._sent_fact_fields[key]
            if query.reads_tip:
                height = facts.get("height")
                changes[key]["height"] = query.height(height) if type(height) is int else None
        _send(driver, "amend", changes)

    @cached_property
    def rare_queries(self) -> list[str]:
        """The keys of the queries whose facts are polled less often than the judge's resolution."""
        longest_s = resolution_s(self.sampling_interval_s)
        return [
            query.key
            for own in self._queries.values()
            for query in own
            if query.is_polled and query.every_s > longest_s and query.observer.facts
            if not (query.is_by_height or query.on_demand)
        ]

    def poll_rare_queries(self, driver: Driver) -> None:
        """Send those queries in the next round too. They keep their schedule. Raises LinkError."""
        _send(driver, "amend", {key: {"extra": True} for key in self.rare_queries})

    def update_queries(self, driver: Driver, *, swept: bool) -> None:
        """Send the monitor processes what has changed in their queries. Raises LinkError, NetworkError.

        ``swept`` is passed on to ``begin``: it says whether every sample includes a reachability scan.
        """
        # After an authentication failure, read the credentials again. If they have changed, resend it all.
        if self._has_auth_failure and self._entries(driver) != self._sent_entries:
            self.begin(driver, swept=swept)
        # Some queries take a node's fact as a parameter. Amend those whose fact has a new value.
        fact_fields = self._bind_facts()
        changed = {
            key: fields for key, fields in fact_fields.items() if fields != self._sent_fact_fields[key]
        }
        if changed:
            _send(driver, "amend", changed)
            self._sent_fact_fields = fact_fields
        # Tell the queries by height which blocks to fetch next.
        heights = self._schedule.choose(self._last_sample_at)
        if heights:
            _send(driver, "heights", heights)


def _send(driver: Driver, action: str, by_key: Mapping[str, Any]) -> None:
    """Send an update of some queries to the monitor processes; a late reply is not an error."""
    try:
        driver.link.request(action, monitor=True, of=by_key, within_s=HEIGHTS_TIMEOUT_S)
    except LinkError as error:
        if error.kind != "late":  # a busy monitor process still handles the request later
            raise


def _pop_before(times: dict[str, float], t: float) -> dict[str, float]:
    """Remove and return the entries whose time is before ``t``."""
    return {name: times.pop(name) for name in [name for name, at in times.items() if at < t]}


def _watched(scenario: Scenario) -> WatchedFacts:
    """Find out which old blocks the scenario's conditions need the runner to keep reading again.

    ``prefixes`` gets the facts, such as ``finalized``, whose pre-fault blocks a predicate such as
    ``prefix_intact`` checks. ``reorgs`` gets ``head`` if a condition limits ``fork_depth`` or
    ``reorg_depth``.
    """
    conditions = [leaf for expression in expressions(scenario) for leaf in leaves(expression)]
    # A condition is either a ``Named`` predicate or a bound on a fact.
    anchored = [
        fact for leaf in conditions if isinstance(leaf, Named) for fact in leaf.predicate.anchored_facts()
    ]
    bounds = [leaf.bound for leaf in conditions if not isinstance(leaf, Named)]
    return WatchedFacts(
        prefixes=_with_equivalents(scenario, anchored),
        reorgs=frozenset("head" for bound in bounds if bound.fact in DEPTHS),
    )


def _with_equivalents(scenario: Scenario, facts: list[str]) -> frozenset[str]:
    """Return these block-valued facts, plus each group's equivalent of them in the unit of ``head``."""
    groups = declarations(scenario.network).values()
    return frozenset(facts).union(group.in_head_units(fact) for group in groups for fact in facts)


def node_substitutions(
    driver: Driver, kept: Iterable[str] = ("height", "fact", "http_status")
) -> dict[str, Substitute]:
    """Return, for each node, a function that replaces the ``$variables`` in a text with the node's values.

    The variables named in ``kept`` are left as they are. The default ones are known only when a request is
    made or answered.
    """
    # Only some drivers know a node's data folder, or have variables that its set-up steps saved.
    data_of: Any = getattr(driver, "data_of", lambda name: None)
    saved_of: Any = getattr(driver, "saved", lambda name: {})
    all_nodes = {
        node.name: command_variables.node_variables(
            node,
            run="",
            data=str(data_of(node.name) or ""),
            ports=group_of(driver.network, node.name).ports,
            # A kept variable stays intact because its value is its own placeholder.
            saved={**{name: f"${name}" for name in kept}, **saved_of(node.name)},
        )
        for node in driver.nodes
    }
    return {
        name: NodeSubstitution(
            driver, partial(command_variables.substitute, values=variables, others=all_nodes)
        )
        for name, variables in all_nodes.items()
    }
