"""Turns notable journal events into timestamped progress lines.

``ProgressReporter`` keeps state but does no I/O: ``feed`` takes an event and returns its lines, usually none.
The lines appear in the live view, and in the output of ``seatrial run`` without a terminal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, cast

from faults.conditions.ports import PortCut
from runner.evidence.observed.process_index import Crash
from runner.predicates.probe import shown
from runner.records.events.run import ActivityEvent
from runner.records.verdict import ACTIONS, CONTROL
from runner.reports.formatting import Paint, clean, count, format_duration, format_names
from runner.reports.run_state import Cuts, RunState
from runner.verification.activities import describe_activity

Event = Mapping[str, Any]

SETUP_EVERY_S = 5.0
"""Interval between progress lines during a long start-up or wait."""
NEAR_S = 0.005
"""Tolerance for matching a state change to a step's planned start or end."""
SHOWN_MATCHES = 10
"""Log lines that are printed for each node and pattern."""


@dataclass(frozen=True)
class ProgressLine:
    """One progress line. ``tone`` is good, bad, warn or empty.

    ``at_s`` is a timeline time or, if ``setup`` is true, seconds since the run began.
    """

    at_s: float
    text: str
    tone: str = ""
    setup: bool = False

    def show(self, paint: Paint) -> str:
        """Format the line for printing."""
        stamp = f"{self.at_s:.1f} s" if self.setup else f"{self.at_s:+.2f} s"
        style = {"good": ("green",), "bad": ("red",), "warn": ("yellow",)}.get(self.tone, ())
        return f"{paint(f'{stamp:>10}', 'dim')}  {paint(self.text, *style)}"


@dataclass
class _PendingEvidence:
    """The watched pairs or nodes that have yet to confirm that a fault is active, or healed."""

    occurrence: str
    claim: str
    total: int
    unconfirmed: set[Any]
    began: bool
    since: float = 0.0


@dataclass
class ProgressReporter:
    """Generates a run's progress lines. ``run_state`` exposes the current state to richer views."""

    run_state: RunState = field(default_factory=RunState)
    _has_ever_passed: dict[tuple[str, str], bool] = field(default_factory=dict)
    """Monitored pair → whether a heartbeat has ever passed. Otherwise its silence is no evidence."""
    _pending_evidence: list[_PendingEvidence] = field(default_factory=list)
    """The starts and heals of faults that still await observations."""
    _observed_at: dict[tuple[str, Any, bool], float] = field(default_factory=dict)
    """(Claim, pair or node, whether the fault began) → when that was last observed."""
    _silent: set[str] = field(default_factory=set)
    _awaited: str = ""
    """What the engine last announced that the steady state needs."""
    _reported: dict[str, str] = field(default_factory=dict)
    _last_scanned_state: Mapping[str, Any] | None = None
    """The commanded state whose reachability scan was last reported."""
    _matches: Counter[tuple[Any, Any]] = field(default_factory=Counter)
    _quiet_until: float = 0.0
    _previous_cuts: Cuts = Cuts()
    """The commanded partition before the current event."""

    def feed(self, event: Event) -> list[ProgressLine]:
        """Process one event and return its progress lines."""
        self._previous_cuts = self.run_state.cuts  # to determine which pairs this event cuts or heals
        self.run_state.feed(event)
        handler = getattr(self, f"_on_{event['event']}", None)
        return [] if handler is None else list(handler(event))

    def _line(self, text: str, tone: str = "", at: float | None = None) -> ProgressLine:
        """Build a line for the run-clock time ``at`` (default: now)."""
        run_s = self.run_state.now if at is None else at
        timeline_s = self.run_state.timeline(run_s)
        return ProgressLine(
            run_s if timeline_s is None else timeline_s, clean(text), tone, setup=timeline_s is None
        )

    # --- before the steady state ------------------------------------------------------------------

    def _on_run(self, event: Event) -> list[ProgressLine]:
        """Announce the scenario, the size of its network and the seed, for the first ``run`` event only."""
        if "run" in self._reported:  # written again once the nodes have addresses
            return []
        self._reported["run"] = "told"  # only the key matters
        name = event.get("scenario", {}).get("name", "")
        return [self._line(f"{name}: {self.run_state.census()}, seed {event.get('seed')}")]

    def _on_started(self, event: Event) -> list[ProgressLine]:
        """Report a node's start: as start-up progress, a join under churn, a restart or an upgrade."""
        node, reason = str(event["node"]), event.get("why", "first")
        if self._churns(node) and reason in ("first", "heal"):
            return [self._line(f"{node} joined", "warn")]
        if reason == "first":
            started, total = len(self.run_state.started), len(self.run_state.names)
            if started == total:
                # This line is always shown, and postpones the next throttled line.
                self._quiet_until = self.run_state.now + SETUP_EVERY_S
                waiting = "; waiting for the steady state" if self.run_state.zero is None else ""
                return [self._line(f"all {count(total, 'node')} started{waiting}")]
            return self._throttled_line(f"{started} of {total} nodes started")
        how = f"as {event.get('version')}" if reason == "upgrade" else f"again ({reason})"
        # A restart by a heal gets no line of its own: it is evidence that the node is no longer down.
        lines = [] if reason == "heal" else [self._line(f"{node} was started {how}")]
        return lines + self._record_evidence("down", node, began=False)

    def _churns(self, node: str) -> bool:
        """Return whether a churn step targets the node."""
        steps = self.run_state.steps.values() if self.run_state.zero is not None else ()
        return any(step.get("kind") == "churn" and node in step.get("targets", ()) for step in steps)

    def _on_progress(self, event: Event) -> list[ProgressLine]:
        """Print the engine's progress message, and remember what the steady state still awaits."""
        if event.get("awaited"):
            self._awaited = str(event["awaited"])
            self._quiet_until = self.run_state.now + SETUP_EVERY_S
        return [self._line(str(event.get("text", "")))]

    def _on_link(self, event: Event) -> list[ProgressLine]:
        """Report that a host's agent has become unreachable or reachable again, or that the host is lost."""
        host = event["host"]
        if event.get("back") is not None:
            return [self._line(f"the agent on {host} is reachable again")]
        if event.get("why"):
            return [self._line(f"host {host} is lost: {event['why']}", "bad")]
        return [self._line(f"the agent on {host} is unreachable: the state of its nodes is unknown", "warn")]

    def _on_problem(self, event: Event) -> list[ProgressLine]:
        return [self._line(str(event.get("text", "")), "bad")]

    def _throttled_line(self, text: str) -> list[ProgressLine]:
        """Return ``text`` as a line at most once every ``SETUP_EVERY_S`` seconds, and otherwise no line.

        The first call only starts the timer, so that a short wait prints nothing.
        """
        if self.run_state.now < self._quiet_until:
            return []
        is_first_call = self._quiet_until == 0.0
        self._quiet_until = self.run_state.now + SETUP_EVERY_S
        return [] if is_first_call else [self._line(text)]

    def _on_steady(self, event: Event) -> list[ProgressLine]:
        """Announce the steady state, with the block interval if one was measured."""
        interval = (event.get("learnt") or {}).get("interval_s")
        interval_text = f" (a block every {format_duration(interval)})" if interval else ""
        return [self._line(f"steady state: the timeline begins{interval_text}", "good", self.run_state.zero)]

    # --- faults -----------------------------------------------------------------------------------

    def _on_model(self, event: Event) -> list[ProgressLine]:
        """Report the steps that start or end with this change of the commanded network state.

        Also register the observations that must confirm each start or heal, and report the change's problems.
        """
        # ``asked`` is the time for which the change was scheduled, and ``trial`` names a fault occurrence.
        due = float(event.get("asked", event["t"]))
        starts, ends = self._steps_changing_at(due)
        at = float(event.get("at") or due)  # the time at which the change was actually made
        lines = []
        for step in starts:
            description = _describe_step(step, self.run_state) + _describe_blocked_ports(step, event)
            lines.append(self._line(f"{step['trial']}: {description}", "warn", at))
        lines += [self._line(f"{step['trial']} {_end_text(step)}", "", at) for step in ends]
        for step in starts:
            lines += self._await_evidence(step, began=True, at=at)
        for step in ends:
            # Stop awaiting evidence of the fault's start, and await that of its heal instead.
            self._pending_evidence = [
                pending for pending in self._pending_evidence if pending.occurrence != step["trial"]
            ]
            lines += self._await_evidence(step, began=False, at=at)
        return lines + [
            self._line(f"problem: {problem}", "bad", at) for problem in _as_strings(event.get("problems"))
        ]

    def _steps_changing_at(self, due: float) -> tuple[list[Event], list[Event]]:
        """Return the steps that start at the time ``due``, and the other steps whose end must be reported."""
        steps = self.run_state.steps.values()
        starts: list[Event] = [step for step in steps if _is_near(step.get("start"), due)]
        ends = [step for step in steps if _is_near(step.get("end"), due) and step not in starts]
        # Activities and requests report their own end.
        return starts, [step for step in ends if step.get("kind") not in ACTIONS]

    def _await_evidence(self, step: Event, *, began: bool, at: float) -> list[ProgressLine]:
        """Start to collect the evidence that a step's fault became active (``began``) or healed at ``at``.

        For example, a kill of n1 and n2 is verified once both are reported down. This only registers what is
        awaited; ``_record_evidence`` counts each observation as it arrives. Return a line for each claim that
        is already verified.
        """
        lines: list[ProgressLine] = []
        if step.get("kind") == "churn":  # each join and leave is reported separately
            return lines
        for claim in step.get("claims", ()):
            subjects = self._subjects_to_await(step, claim, began=began)
            if not subjects:
                continue
            pending = _PendingEvidence(
                str(step["trial"]), claim, total=len(subjects), unconfirmed=subjects, began=began, since=at
            )
            self._pending_evidence.append(pending)
            # Observations made while a change is being applied precede it in the journal, so count
            # those that have already arrived.
            for subject in sorted(subjects):
                observed_at = self._observed_at.get((claim, subject, began), float("-inf"))
                if observed_at >= at - NEAR_S:
                    lines += self._record_evidence(claim, subject, began=began, at=observed_at)
        return lines

    def _subjects_to_await(self, step: Event, claim: str, *, began: bool) -> set[Any]:
        """Return the node pairs or nodes that must confirm a step's claim at its start (``began``) or heal.

        The set is empty for a claim that progress lines do not track.
        """
        if claim == "cut":
            # Await the pairs that this fault cuts, among those whose heartbeats have ever passed.
            previous_cuts, current_cuts = self._previous_cuts, self.run_state.cuts
            with_fault = current_cuts if began else previous_cuts
            without_fault = previous_cuts if began else current_cuts
            return {
                pair
                for pair, passed in self._has_ever_passed.items()
                if passed and with_fault.severs(*pair) and not without_fault.severs(*pair)
            }
        if claim not in ("down", "paused", "clock"):
            return set()
        targets = set(step.get("targets", ()))
        if began:
            return targets
        # A node that another fault still affects cannot confirm this heal.
        return {node for node in targets if not self._still_faulted(claim, node)}

    def _still_faulted(self, claim: str, node: str) -> bool:
        """Return whether another fault keeps the node in the same condition."""
        return self.run_state.skewed(node) if claim == "clock" else self.run_state.status(node) == claim

    def _record_evidence(
        self, claim: str, subject: Any, *, began: bool, at: float | None = None
    ) -> list[ProgressLine]:
        """Count one observation towards the faults that await it; return a line for each that it verifies.

        ``subject`` is the node or pair of nodes that was observed. ``began`` is true if it shows that the
        claimed effect has started, and false if it has ended. For example, "n1 is down" has the claim "down",
        the subject n1, and ``began`` true.
        """
        lines = []
        self._observed_at[claim, subject, began] = self.run_state.now if at is None else at
        for pending in list(self._pending_evidence):
            if pending.claim != claim or pending.began is not began or subject not in pending.unconfirmed:
                continue
            pending.unconfirmed.discard(subject)
            pending.since = max(pending.since, at or self.run_state.now)
            if not pending.unconfirmed:
                self._pending_evidence.remove(pending)
                lines.append(self._verified_line(pending))
        return lines

    def _verified_line(self, evidence: _PendingEvidence) -> ProgressLine:
        """Report that a fault's start or heal is verified by all the awaited observations."""
        total = evidence.total  # the number of pairs or nodes that had to confirm it
        if evidence.began:
            observation = {
                "cut": f"{total} of {total} monitored pairs cut",
                "down": f"{count(total, 'node')} down",
                "paused": f"{count(total, 'node')} paused",
                "clock": f"clock skew measured on {count(total, 'node')}",
            }[evidence.claim]
            return self._line(f"{evidence.occurrence} active ({observation})", "", evidence.since)
        observation = {
            "cut": f"{total} of {total} monitored pairs reachable",
            "down": f"{count(total, 'node')} restarted",
            "paused": f"{count(total, 'node')} resumed",
            "clock": f"clock restored on {count(total, 'node')}",
        }[evidence.claim]
        return self._line(f"{evidence.occurrence} healed ({observation})", "", evidence.since)

    def _on_beat(self, event: Event) -> list[ProgressLine]:
        """Handle a change of a heartbeat: its loss is evidence of a cut, and its return of a heal."""
        pair = str(event["pair"][0]), str(event["pair"][1])
        is_passing = bool(event["through"])
        # A loss proves a cut only for a pair whose heartbeats passed at some time, so remember that.
        self._has_ever_passed[pair] = is_passing or self._has_ever_passed.get(pair, False)
        return self._record_evidence("cut", pair, began=not is_passing, at=event.get("since"))

    def _on_sweep(self, event: Event) -> list[ProgressLine]:
        """Report how many of the pairs that should be cut a reachability scan found to be cut.

        Only the first scan after each change of the network state is reported, and only if there are cuts.
        """
        running = [node for node in self.run_state.names if self.run_state.status(node) == "running"]
        observed_cuts = Cuts.read(event.get("reach"))
        confirmed, expected = self.run_state.cuts.agreement(observed_cuts, running)
        is_already_reported = self._last_scanned_state is self.run_state.state
        if not expected or is_already_reported:
            return []
        self._last_scanned_state = self.run_state.state
        # A pair whose heartbeats have never passed looks cut with or without the fault.
        unverifiable = sum(
            not passed and self.run_state.cuts.severs(*pair) for pair, passed in self._has_ever_passed.items()
        )
        if unverifiable and confirmed == expected:
            text = (
                f"reachability scan: no evidence for {count(unverifiable, 'pair')} "
                "whose probes have never passed"
            )
            return [self._line(text, "warn")]
        tone = "" if confirmed == expected else "bad"
        return [
            self._line(f"reachability scan: {confirmed} of {expected} pairs that should be cut are cut", tone)
        ]

    def _on_down(self, event: Event) -> list[ProgressLine]:
        """Count a node's exit as evidence, and report it if the node left under churn."""
        node = str(event["node"])
        lines = [self._line(f"{node} left", "warn")] if self._churns(node) else []
        return lines + self._record_evidence("down", node, began=True)

    def _on_paused(self, event: Event) -> list[ProgressLine]:
        return self._record_evidence("paused", str(event["node"]), began=True)

    def _on_resumed(self, event: Event) -> list[ProgressLine]:
        return self._record_evidence("paused", str(event["node"]), began=False)

    def _on_clock(self, event: Event) -> list[ProgressLine]:
        """Report a clock measurement's problems, and count it as evidence of skew or of its removal."""
        node, restored = str(event["node"]), bool(event.get("restored"))
        lines = [self._line(f"{node}: {problem}", "bad") for problem in _as_strings(event.get("problems"))]
        if not restored and not event.get("offset_ns"):
            return lines  # the node has no process whose clock could be read
        return lines + self._record_evidence("clock", node, began=not restored)

    def _on_storage(self, event: Event) -> list[ProgressLine]:
        """Report a storage fault's effect on a node, as a problem if unverified. Its end is not shown."""
        if str(event["what"]).endswith("_end"):
            return []
        return [self._line(f"{event['node']}: {event['why']}", "" if event["verified"] else "bad")]

    def _on_activity(self, event: Event) -> list[ProgressLine]:
        """Report a finished Chaos Toolkit activity; one without a ``trial`` is a rollback."""
        has_succeeded = event.get("status") == "succeeded"
        label = event.get("trial") or f"rollback '{event.get('name')}'"
        return [
            self._line(
                f"{label}: {describe_activity(cast('ActivityEvent', event))}", "" if has_succeeded else "bad"
            )
        ]

    def _on_probe(self, event: Event) -> list[ProgressLine]:
        """Report a Chaos Toolkit probe whose result has changed."""
        key, met = f"probe {event.get('key')}", event.get("met")
        # A probe initially counts as met, so its first success is not reported.
        previous = self._reported.get(key, "True")
        self._reported[key] = str(met)
        if str(met) == previous:
            return []
        name, output = event.get("name"), shown(event.get("output"))
        if met is None:
            return [self._line(f"probe {name} could not be run: {event.get('why')}", "warn")]
        status = "is within its tolerance again" if met else "is not within its tolerance"
        return [self._line(f"{name} {status}: {output}", "" if met else "warn")]

    def _on_lapsed(self, event: Event) -> list[ProgressLine]:
        """Report that a fault was not active for some time although it should have been."""
        node = f" of {event['node']}" if event.get("node") else ""
        start, end = event.get("from"), event.get("to")
        length = "" if start is None or end is None else f" (for {end - start:.1f} s)"
        text = f"fault interrupted: {event.get('what')}{node}: {event.get('detail', '')}{length}"
        return [self._line(text, "bad", start)]

    def _on_trigger(self, event: Event) -> list[ProgressLine]:
        """Report whether a step's trigger condition was met in time."""
        if event.get("met"):
            return [self._line(f"{event['step']}: the wait is over")]
        return [self._line(f"{event['step']}: its condition was not met in time", "bad")]

    # --- nodes ------------------------------------------------------------------------------------

    def _on_stopped(self, event: Event) -> list[ProgressLine]:
        """Report how a stop ended, unless it was quick and its exit code is 0."""
        if event["code"] == 0 and event["took_s"] < 1:
            return []
        crash = Crash.of(event)
        how = "SIGKILL was needed" if event["forced"] else crash.how
        text = f"{crash.node} stopped after {event['took_s']:.1f} s ({how}){crash.quote}"
        return [self._line(text, "warn") if event["forced"] or crash.text else self._line(text)]

    def _on_exited(self, event: Event) -> list[ProgressLine]:
        """Report a node's unexpected exit. A negative code is the number of the signal that killed it."""
        if event.get("expected"):
            return []
        code = event.get("code")
        cause = f"killed by signal {-code}" if isinstance(code, int) and code < 0 else f"with code {code}"
        how, tone = ("", "warn") if event.get("may_be_planned") else (" unexpectedly", "bad")
        return [self._line(f"{event['node']} exited{how}, {cause}{Crash.of(event).quote}", tone)]

    def _on_halted(self, event: Event) -> list[ProgressLine]:
        return [self._line(f"{event['node']} has halted by plan")]

    def _on_sample(self, event: Event) -> list[ProgressLine]:
        """Report what the steady state still lacks; after it, the nodes that stop or resume responding."""
        silent = {
            node
            for node, answers in self.run_state.answers.items()
            if answers is False and self.run_state.status(node) == "running"
        }
        if self.run_state.zero is None:  # The timeline starts only with the steady state.
            return self._steady_state_lines(silent)
        nodes = self.run_state.run.get("nodes", ())
        waiting = {node["name"] for node in nodes if isinstance(node, Mapping) and node.get("waits")}
        return self._responsiveness_lines(silent - (waiting - self.run_state.started))

    def _steady_state_lines(self, silent: set[str]) -> list[ProgressLine]:
        """Report what the steady state still lacks. ``silent`` nodes are running but not responding."""
        responding = sum(responds is True for responds in self.run_state.answers.values())
        total = len(self.run_state.names)
        all_respond = responding == total
        if all_respond and self._awaited:
            return []  # the engine has said what it awaits, and announces each new reason itself
        if all_respond and self.run_state.expectation_statuses:
            unmet_reasons = [
                str(row["reason"]) for row in self.run_state.expectation_statuses if row["answer"] != "held"
            ]
            missing = (
                "; ".join(dict.fromkeys(unmet_reasons)) or "its conditions are met and must keep holding"
            )
        else:
            missing = f"{responding} of {count(total, 'node')} responding{self._silence_note(silent)}"
        # Do not repeat the text that was reported last.
        if missing == self._reported.get("waiting"):
            return []
        if lines := self._throttled_line(f"waiting for the steady state: {missing}"):
            self._reported["waiting"] = missing
        return lines

    def _silence_note(self, silent: set[str]) -> str:
        """Return " (NODE: REASON)" for the first ``silent`` node with a known reason, or an empty string."""
        for node in self.run_state.names:
            if node in silent and (reason := self.run_state.failure_reasons.get(node)):
                return f" ({node}: {reason})"
        return ""

    def _responsiveness_lines(self, silent: set[str]) -> list[ProgressLine]:
        """Report the nodes that have stopped or resumed responding. ``silent`` ones do not respond now."""
        newly_silent = [node for node in self.run_state.names if node in silent - self._silent]
        recovered = [
            node
            for node in self.run_state.names
            if node in self._silent - silent and self.run_state.answers.get(node)
        ]
        self._silent = silent
        lines = []
        if newly_silent:
            reason = self.run_state.failure_reasons.get(newly_silent[0])
            verb = "is not responding" if len(newly_silent) == 1 else "are not responding"
            reason_text = f" ({reason})" if reason else ""
            lines.append(self._line(f"{format_names(newly_silent)} {verb}{reason_text}", "warn"))
        if recovered:
            verb = "is" if len(recovered) == 1 else "are"
            lines.append(self._line(f"{format_names(recovered)} {verb} responding again"))
        return lines

    def _on_crashed(self, event: Event) -> list[ProgressLine]:
        """Report an unexpected crash, as a warning if it is not certain."""
        if event.get("expected"):
            return []
        crash = Crash.of(event)
        verb, tone = ("crashed", "bad") if event["certain"] else ("may have crashed", "warn")
        verb, tone = ("exited", "warn") if event.get("may_be_planned") else (verb, tone)
        return [self._line(f"{crash.node} {verb} ({crash.how}){crash.quote}", tone)]

    def _on_log(self, event: Event) -> list[ProgressLine]:
        """Print a matching log line, up to ``SHOWN_MATCHES`` for each node and pattern."""
        if "ids" in event:  # receipts for propagation figures, not notable lines
            return []
        node, pattern = key = event.get("node"), event.get("pattern")
        self._matches[key] += 1
        if self._matches[key] == SHOWN_MATCHES + 1:
            return [self._line(f"{node}: further lines that match {pattern!r} are not shown")]
        return [self._line(f"{node}: {event.get('text', '')}")] if self._matches[key] <= SHOWN_MATCHES else []

    def _on_missed(self, event: Event) -> list[ProgressLine]:
        return [self._line(f"a sample was missed: {event.get('why', '')}", "warn")]

    def _on_lease(self, event: Event) -> list[ProgressLine]:
        return [self._line("the lease expired, so the agent healed all faults", "bad")]

    # --- verdicts and the end ---------------------------------------------------------------------

    def _on_standing(self, event: Event) -> list[ProgressLine]:
        return [self._line(text, tone) for text, tone in event.get("notices", ())]

    def _on_heal(self, event: Event) -> list[ProgressLine]:
        """Report that all faults are being healed, unless the run is ending normally."""
        reason = event.get("why")
        # ``_EARLY`` has the normal reasons for a trial to end before its plan does.
        if reason in ("plan", "end", *_EARLY):
            return []
        return [self._line(f"healing everything ({reason})", "warn")]

    def _on_healed(self, event: Event) -> list[ProgressLine]:
        return [self._line(f"NOT HEALED: {text}", "bad") for text in event.get("left", ())]

    def _on_kept(self, event: Event) -> list[ProgressLine]:
        """Report the verdict of a run whose network is kept running."""
        verdict = str(event.get("verdict", ""))
        tone = {"held": "good", "violated": "bad"}.get(verdict, "warn")
        lines = [self._line(f"verdict: {verdict}", tone)]
        lines += [self._line(f"  {reason}", tone) for reason in event.get("reasons", ())]
        down = event.get("down", "seatrial down")
        return [*lines, self._line(f"the network is kept running; stop it with Ctrl-C, or: {down}", "warn")]

    def _on_end(self, event: Event) -> list[ProgressLine]:
        """Report the end of the trial, as a problem if it ended early for an abnormal reason."""
        reason, detail = event.get("why"), event.get("detail")
        if reason in _EARLY:
            return [self._line(f"the trial is over: {_EARLY[reason]}")]
        detail_text = f": {detail}" if detail else ""
        if reason == "plan":  # it ran to its planned end
            return [self._line(f"the trial is over{detail_text}")]
        return [self._line(f"the trial ended early ({reason}){detail_text}", "bad")]


_EARLY = {
    "violated": "an expectation is definitively violated",
    "decided": "all recovery expectations were met",
}
"""Normal reasons for a trial to end before its plan does."""


def _end_text(step: Event) -> str:
    """Describe the last known change of a step. A roll that waits for ``next`` has further batches."""
    batches = [span[2] for span in step.get("spans") or () if span[2]]
    reached = {unit for batch in batches for unit in batch if isinstance(unit, str)}
    is_pending = reached and reached < set(step.get("targets") or ()) and step.get("kind") != "churn"
    return f"has reached {len(reached)} of {len(step['targets'])} nodes" if is_pending else "ends"


def _is_near(planned: float | None, due: float) -> bool:
    """Return whether a step's planned start or end matches the scheduled time of a state change."""
    return planned is not None and abs(planned - due) <= NEAR_S


def _describe_step(step: Event, state: RunState) -> str:
    """Describe a step, using its ``text`` from the journal if present.

    Examples: ``partition: a = n1–n4, b = n5–n8``; ``isolate n3: rest = n1 n2``; ``kill n3``.
    """
    kind = str(step.get("text") or step.get("kind", ""))
    if step.get("kind") == CONTROL:
        return "a control, which injects nothing"
    if "undisturbed" in step.get("claims", ()):
        return f"{kind}, skipped in this control trial"
    if step.get("kind") == "activity":
        return "an activity begins"
    if step.get("kind") == "overload":
        return kind
    sides = step.get("sides") or {}
    if sides:
        # Targets on none of the partition's sides, such as an isolated node, are named before the colon.
        nodes_on_sides = {node for nodes in sides.values() for node in nodes}
        sideless = [node for node in step.get("targets", ()) if node not in nodes_on_sides]
        heading = f"{kind} {state.format_nodes(sideless)}" if sideless else kind
        listing = ", ".join(f"{side} = {state.format_nodes(nodes)}" for side, nodes in sides.items())
        return f"{heading}: {listing}"
    # ``draws`` has each randomly chosen field's value per node. Churn and damage do not show theirs.
    draws = {} if step.get("kind") in ("churn", "damage") else step.get("draws") or {}
    ranges = "".join(f", {field} {_format_range(field, values)}" for field, values in draws.items() if values)
    return f"{kind} {state.format_nodes(step.get('targets', ()))}{ranges}"


def _describe_blocked_ports(step: Event, change: Event) -> str:
    """Return "; blocked ports: …" for a step that blocks only certain ports, and otherwise "".

    The ports are taken from ``change``, the event with the new network state. That state has the port cuts of
    all active faults, so only the cuts between this step's targets are used.
    """
    if "port_cut" not in step.get("claims", ()):
        return ""
    port_cuts = (change.get("state") or {}).get(PortCut.key) or {"blocks": [], PortCut.pairs: []}
    node_groups, cuts = port_cuts["blocks"], port_cuts[PortCut.pairs]
    targets = set(step.get("targets", ()))
    target_groups = {index for index, nodes in enumerate(node_groups) if set(nodes) & targets}
    ports: list[str] = []
    for from_group, to_group, cut_ports in cuts:
        if from_group in target_groups and to_group in target_groups:
            ports += map(str, cut_ports)
    distinct_ports = dict.fromkeys(ports)
    return f"; blocked ports: {', '.join(map(clean, distinct_ports))}" if ports else ""


def _format_range(field: str, values_by_node: Mapping[str, float]) -> str:
    """Format the targets' randomly chosen values as a single value or a range."""
    from faults.quantities import FORMATTERS

    unit = "ppm" if field == "drift" else " s"
    extremes = (min(values_by_node.values()), max(values_by_node.values()))
    texts = (FORMATTERS[field](value) if field in FORMATTERS else f"{value:+g}{unit}" for value in extremes)
    return " to ".join(dict.fromkeys(texts))


def _as_strings(value: Any) -> list[str]:
    """Convert a list, a single value or nothing to a list of strings."""
    if isinstance(value, list | tuple):
        return [str(item) for item in value]
    return [str(value)] if value else []
