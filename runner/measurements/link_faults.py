"""The packet statistics that verify link faults."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.model import LinkCondition, NetworkModel
from runner.measurements.link_sampling import (
    MAX_BASELINE_PAIRS,
    Contrast,
    Request,
    chosen_pairs,
    own_effect,
    requests,
)
from runner.measurements.measurement import (
    BEFORE_END_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
    future_activations,
)
from runner.plan.changes import active_units, model_at
from runner.plan.model import Plan, PlannedOccurrence
from runner.records.events.base import since
from runner.records.events.evidence import LinksCheckEvent
from runner.records.events.writing import emit
from runner.verification.link_faults import Pair
from runner.verification.packet_stats import (
    PROBABILITIES,
)
from runner.verification.probed_port import ProbedPort

MIN_DURATION_S = 0.5
"""The minimum duration of each measurement when links are measured twice in a phase."""


class LinkMeasurement(Measurement):
    """Measurement of links: before the first fault, at the start and end of a phase, and after."""

    baseline_claim = "shaped"

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._conditions: dict[str, dict[Pair, LinkCondition]] = {}
        """Conditions by pair, for each occurrence that is active or awaits its heal check."""
        self._last_measured_states: dict[str, dict[Pair, tuple[LinkCondition, bool]]] = {}
        """Per occurrence and pair: the condition at the last measurement, and whether it was cut."""
        self._ports: dict[str, ProbedPort] = {}
        self._indirect: dict[str, list[Pair]] = {}
        """Per occurrence: the pairs that it affects, but whose own connection it cannot fully shape."""

    def unchecked_heals(self) -> Iterable[str]:
        """Return the fault occurrences whose heal has not been measured."""
        return (name for name, conditions in self._conditions.items() if conditions)

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        for occurrence in occurrences:
            self._conditions.pop(occurrence, None)
            self._last_measured_states.pop(occurrence, None)
            self._ports.pop(occurrence, None)
            self._indirect.pop(occurrence, None)

    def before(self, plan: Plan, occurrences: Sequence[PlannedOccurrence], room_s: float) -> None:
        """Measure the links that these fault occurrences will change, as a baseline.

        ``room_s`` is the time available for measuring before the next fault change.
        """
        pairs: dict[Pair, LinkCondition] = {}
        for occurrence in occurrences:
            for t in future_activations(occurrence, self._run.timeline()):
                model = model_at(plan, t)
                affected = self._pairs(occurrence, model, t)
                pairs |= {pair: model.link(*pair).at_worst() for pair in affected if pair not in pairs}
        if pairs:
            baseline_conditions = dict(list(pairs.items())[:MAX_BASELINE_PAIRS])
            # A baseline belongs to no fault occurrence, so the name is empty.
            self._measure("", baseline_conditions, room_s, without={}, contrasts={})

    def begun(self, phase: Phase) -> None:
        """At the start of a phase, schedule the measurements of each link fault.

        An active fault's links are measured if they changed since their last measurement. The links of a
        fault that has ended are measured to verify the heal.
        """
        for occurrence in phase.plan.occurrences:
            if "shaped" not in occurrence.fault.claims():
                continue  # the fault does not change link conditions
            if phase.has(occurrence):
                self._schedule_during(occurrence, phase)
            elif self._conditions.get(occurrence.name):  # the fault is inactive and awaits its heal check
                probed = self._ports[occurrence.name]
                contrasts = {
                    pair: (during_fault, probed.met(phase.change.model.link(*pair), pair))
                    for pair, during_fault in self._conditions[occurrence.name].items()
                }
                measure = partial(self._measure_after, occurrence.name, contrasts, phase.available_s)
                self._run.at(phase.now_s + SETTLE_S, measure)

    def _pairs(self, occurrence: PlannedOccurrence, total: NetworkModel, t: float) -> list[Pair]:
        """Choose the node pairs on which to measure the occurrence's effect at ``t``.

        ``total`` is the network model with all faults that are active then.
        """
        effect = own_effect(occurrence, self._run.names, t)
        return chosen_pairs(effect, total, self._run.seed, self._same_host, self._passes_udp)

    def _schedule_during(self, occurrence: PlannedOccurrence, phase: Phase) -> None:
        """Schedule a measurement if the links changed, and a second one before the fault ends if it fits."""
        model, at_s = phase.change.model, phase.change.at_s
        available_s, until = phase.available_s, phase.until_s
        pairs = self._pairs(occurrence, model, at_s)
        probed = self._ports[occurrence.name] = ProbedPort.of(phase.plan, occurrence)
        expected = probed.conditions(model, pairs)
        other_faults = [other for other in phase.plan.occurrences if other.name != occurrence.name]
        model_without_fault = model_at(phase.plan, at_s, among=other_faults)
        conditions_without_fault = probed.conditions(model_without_fault, pairs)
        self._conditions.setdefault(occurrence.name, {}).update(expected)  # kept for the heal check

        # Measure a second time only if the fault ends with this phase.
        second_at_s = None
        if until is not None and not active_units(occurrence.spans, until):
            contrasts = {pair: (expected[pair], conditions_without_fault[pair]) for pair in pairs}
            second_at_s = self._second_measurement_time(contrasts, until, available_s)

        link_states = {pair: (expected[pair], model.is_cut(*pair)) for pair in pairs}
        per_measurement_s = available_s if second_at_s is None else available_s / 2
        measure = partial(
            self._measure_phase, occurrence.name, link_states, per_measurement_s, conditions_without_fault
        )
        # The first measurement waits for the change to take effect, and is skipped if these link states have
        # already been measured.
        if pairs and self._last_measured_states.get(occurrence.name) != link_states:
            self._run.at(phase.now_s + SETTLE_S, measure)
            if self._run.fleet.has_indirect_connections:
                effect = own_effect(occurrence, self._run.names, at_s)
                self._run.at(phase.now_s, partial(self._find_indirect, occurrence.name, effect))
        if pairs and second_at_s is not None:
            self._run.at(second_at_s, measure)

    def _find_indirect(
        self, occurrence: str, effect: NetworkModel, suspects: set[Pair] | None = None
    ) -> None:
        """Find the affected pairs with a connection that has no alias, which the probe packets cannot show.

        A new connection may get its alias a moment later, so a pair counts only if a second listing has it.
        """

        def on_graph(graph: Mapping[str, Any]) -> None:
            # Only the first node recognizes the other. NFQUEUE shapes what it receives, netem what it sends.
            is_at_receiver = self._run.fleet.hello.get("capabilities", {}).get("links") == "nfqueue"
            missed = ((a, b) if is_at_receiver else (b, a) for a, b in graph.get("indirect", ()))
            pairs = {pair for pair in missed if effect.link(*pair)}
            if suspects is not None:
                self._indirect[occurrence] = sorted(pairs & suspects)
            elif pairs:
                self._run.at(
                    self._run.timeline() + 1.0, partial(self._find_indirect, occurrence, effect, pairs)
                )

        self._run.ask("sockets", on_graph, monitor=True)

    def _second_measurement_time(
        self, contrasts: Mapping[Pair, Contrast], until: float, available_s: float
    ) -> float | None:
        """Return when to measure the links a second time, to show that the fault lasted until its end.

        The second measurement is timed to finish just before ``until``, the timeline time at which the fault
        ends. The two measurements must share the ``available_s`` seconds. Return None if half of that time is
        too short for a reliable measurement.
        """
        expected = {pair: with_fault for pair, (with_fault, _) in contrasts.items()}
        # Plan the measurement requests for the whole time and for half of it, to compare them.
        full_time_requests = requests(expected, available_s, self._run.fleet.host_of, contrasts)
        half_time_requests = requests(expected, available_s / 2, self._run.fleet.host_of, contrasts)
        all_pairs_fit = sum(len(request.pairs) for request in half_time_requests) == len(expected)
        if not all_pairs_fit or any(request.over_s < MIN_DURATION_S for request in half_time_requests):
            return None
        if [bool(one.trains) for one in half_time_requests] != [
            bool(one.trains) for one in full_time_requests
        ]:
            return None
        # A probability, such as loss, needs many packets. Halving the time must not reduce their number.
        is_probabilistic = any(
            getattr(expected_condition, parameter)
            for expected_condition in expected.values()
            for parameter in PROBABILITIES
        )
        if is_probabilistic:
            half_time_packet_counts = [request.count for request in half_time_requests]
            full_time_packet_counts = [request.count for request in full_time_requests]
            if half_time_packet_counts != full_time_packet_counts:
                return None
        return until - BEFORE_END_S - sum(request.lasts_s for request in half_time_requests)

    def _measure_phase(
        self,
        occurrence: str,
        link_states: dict[Pair, tuple[LinkCondition, bool]],
        available_s: float,
        without: Mapping[Pair, LinkCondition],
    ) -> None:
        """Measure an active fault's links, and remember the states in which they were measured.

        Later phases skip the measurement while the remembered states still apply. If not all pairs fit in
        ``available_s`` seconds, the states are forgotten, so that the next phase measures again.

        ``link_states`` has each pair's expected condition, and whether it is cut. ``without`` has the
        conditions that the pairs would have without the fault.
        """
        self._last_measured_states[occurrence] = link_states
        conditions = {pair: expected for pair, (expected, _is_cut) in link_states.items()}
        contrasts = {pair: (conditions[pair], without[pair]) for pair in conditions}
        all_pairs_fit = self._measure(occurrence, conditions, available_s, without, contrasts)
        if not all_pairs_fit:
            del self._last_measured_states[occurrence]

    def _measure_after(self, occurrence: str, contrasts: Mapping[Pair, Contrast], available_s: float) -> None:
        """Measure the links of a healed fault ``occurrence``, to tell their conditions from its own.

        If all pairs fit in ``available_s`` seconds, the occurrence is finished and forgotten. Otherwise the
        next phase measures them again.
        """
        self._last_measured_states.pop(occurrence, None)
        # A link keeps the fault's bandwidth limit in the request, because only a burst faster than that limit
        # can show that the limit is gone.
        after = {
            pair: healed | LinkCondition(rate_bit_s=during_fault.rate_bit_s)
            for pair, (during_fault, healed) in contrasts.items()
        }
        all_pairs_fit = self._measure(occurrence, after, available_s, {}, contrasts)
        if all_pairs_fit:
            self._conditions.pop(occurrence, None)

    def _passes_udp(self, a: str, b: str) -> bool:
        return self._run.fleet.probe_routes.passes_udp(a, b)

    def _same_host(self, a: str, b: str) -> bool:
        return self._run.fleet.host_of(a) == self._run.fleet.host_of(b)

    def _measure(
        self,
        occurrence: str,
        conditions: Mapping[Pair, LinkCondition],
        available_s: float,
        without: Mapping[Pair, LinkCondition],
        contrasts: Mapping[Pair, Contrast],
    ) -> bool:
        """Request link measurements that fit in ``available_s`` seconds. Return whether all pairs fit.

        ``conditions`` are the expected link conditions. ``without`` has those without the fault
        ``occurrence``, for the journal. If a request fails, the next phase measures the links again.
        """
        batches = requests(conditions, available_s, self._run.fleet.host_of, contrasts)
        probed = self._ports.get(occurrence, ProbedPort())
        for request in batches:
            self._run.ask(
                "measure",
                partial(self._journal_result, occurrence, request, probed, without),
                # On failure, forget what was measured, so that the next phase sees the links as changed.
                otherwise=lambda: self._last_measured_states.update({occurrence: {}}),
                monitor=True,
                within_s=request.within_s,
                pairs=[list(pair) for pair in request.pairs],
                count=request.count,
                size=request.size,
                over=request.over_s,
                rate=request.rate,
                trains=request.trains,
                port=probed.port,
                wait=request.wait_s,
            )
        all_fit = sum(len(request.pairs) for request in batches) == len(conditions)
        if not all_fit:
            subject = (
                f"the links affected by '{occurrence}'" if occurrence else "links before the first fault"
            )
            self._run.missed(f"the phase is too short to measure {subject}: {max(0.0, available_s):.1f} s")
        return all_fit and not any(request.skips_bandwidth for request in batches)

    def _journal_result(
        self,
        occurrence: str,
        request: Request,
        probed: ProbedPort,
        without: Mapping[Pair, LinkCondition],
        response: Mapping[str, Any],
    ) -> None:
        """Journal the packet statistics of one link measurement, with its times converted to the run clock.

        ``occurrence`` is empty for a baseline. ``without`` has the link conditions without that fault.
        """
        ways_back = {f"{b} {a}" for a, b in request.pairs if (b, a) not in request.pairs}
        emit(
            self._run.write,
            LinksCheckEvent,
            trial=occurrence or None,
            pairs={name: data for name, data in response["pairs"].items() if name not in ways_back},
            without={" ".join(pair): without[pair].describe() for pair in request.pairs if pair in without},
            over=request.over_s,
            late_s=response.get("late_s") or 0.0,
            by=str(self._run.fleet.hello.get("capabilities", {}).get("links") or ""),
            **since(self._run.journalled(response["at"])),
            to=self._run.journalled(response["until"]),
            indirect=self._indirect.get(occurrence, []),
            port=probed.port,
            port_names={n: probed.names[n] for pair in request.pairs for n in pair if n in probed.names},
        )
