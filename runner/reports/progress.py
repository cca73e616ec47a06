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
from runner.judge.claims.activities import describe_activity
from runner.predicates.probe import shown
from runner.predicates.process_index import Crash
from runner.records.events.run import ActivityEvent
from runner.reports.formatting import Paint, clean, count, format_duration, format_names
from runner.reports.run_state import Cuts, RunState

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
    of: int
    waits: set[Any]
    began: bool
    since: float = 0.0


@dataclass
class ProgressReporter:
    """Generates a run's progress lines. ``scene`` exposes the current state to richer views."""

    scene: RunState = field(default_factory=RunState)
    _passed: dict[tuple[str, str], bool] = field(default_factory=dict)
    """Monitored pair → whether a heartbeat has ever passed. Otherwise its silence is no evidence."""
    _proofs: list[_PendingEvidence] = field(default_factory=list)
    _seen: dict[tuple[str, Any, bool], float] = field(default_factory=dict)
    _silent: set[str] = field(default_factory=set)
    _awaited: str = ""
    """What the engine last announced that the steady state needs."""
    _reported: dict[str, str] = field(default_factory=dict)
    _swept: Mapping[str, Any] | None = None
    _matches: Counter[tuple[Any, Any]] = field(default_factory=Counter)
    _quiet_until: float = 0.0
    _before: Cuts = Cuts()

    def feed(self, event: Event) -> list[ProgressLine]:
        """Process one event and return its progress lines."""
        self._before = self.scene.cuts
        self.scene.feed(event)
        handler = getattr(self, f"_on_{event['event']}", None)
        return [] if handler is None else list(handler(event))

    def _line(self, text: str, tone: str = "", at: float | None = None) -> ProgressLine:
        """Build a line for the run-clock time ``at`` (default: now)."""
        run_s = self.scene.now if at is None else at
        timeline_s = self.scene.timeline(run_s)
        return ProgressLine(
            run_s if timeline_s is None else timeline_s, clean(text), tone, setup=timeline_s is None
        )

    # --- before the steady state ------------------------------------------------------------------

    def _on_run(self, event: Event) -> list[ProgressLine]:
        if "run" in self._reported:  # written again once the nodes have addresses
            return []
        self._reported["run"] = "told"
        name = event.get("scenario", {}).get("name", "")
        return [self._line(f"{name}: {self.scene.census()}, seed {event.get('seed')}")]

    def _on_started(self, event: Event) -> list[ProgressLine]:
        node, why = str(event["node"]), event.get("why", "first")
        if self._churns(node) and why in ("first", "heal"):
            return [self._line(f"{node} joined", "warn")]
        if why == "first":
            have, all_ = len(self.scene.started), len(self.scene.names)
            if have == all_:
                self._quiet_until = self.scene.now + SETUP_EVERY_S
                waiting = "; waiting for the steady state" if self.scene.zero is None else ""
                return [self._line(f"all {count(all_, 'node')} started{waiting}")]
            return self._throttled_line(f"{have} of {all_} nodes started")
        version = f"as {event.get('version')}" if why == "upgrade" else f"again ({why})"
        lines = [] if why == "heal" else [self._line(f"{node} was started {version}")]
        return lines + self._record_evidence("down", node, began=False)

    def _churns(self, node: str) -> bool:
        """Return whether a churn step targets the node."""
        steps = self.scene.steps.values() if self.scene.zero is not None else ()
        return any(s.get("kind") == "churn" and node in s.get("targets", ()) for s in steps)

    def _on_progress(self, event: Event) -> list[ProgressLine]:
        if event.get("awaited"):
            self._awaited, self._quiet_until = str(event["awaited"]), self.scene.now + SETUP_EVERY_S
        return [self._line(str(event.get("text", "")))]

    def _on_link(self, event: Event) -> list[ProgressLine]:
        host = event["host"]
        if event.get("back") is not None:
            return [self._line(f"the agent on {host} is reachable again")]
        if event.get("why"):
            return [self._line(f"host {host} is lost: {event['why']}", "bad")]
        return [self._line(f"the agent on {host} is unreachable: the state of its nodes is unknown", "warn")]

    def _on_problem(self, event: Event) -> list[ProgressLine]:
        return [self._line(str(event.get("text", "")), "bad")]

    def _throttled_line(self, text: str) -> list[ProgressLine]:
        if self.scene.now < self._quiet_until:
            return []
        first = self._quiet_until == 0.0
        self._quiet_until = self.scene.now + SETUP_EVERY_S
        return [] if first else [self._line(text)]

    def _on_steady(self, event: Event) -> list[ProgressLine]:
        interval = (event.get("learnt") or {}).get("interval_s")
        interval_text = f" (a block every {format_duration(interval)})" if interval else ""
        return [self._line(f"steady state: the timeline begins{interval_text}", "good", self.scene.zero)]

    # --- faults -----------------------------------------------------------------------------------

    def _on_model(self, event: Event) -> list[ProgressLine]:
        due = float(event.get("asked", event["t"]))
        starts = [s for s in self.scene.steps.values() if _near(s.get("start"), due)]
        ends = [s for s in self.scene.steps.values() if _near(s.get("end"), due) and s not in starts]
        ends = [s for s in ends if s.get("kind") not in ("activity", "request")]  # these report their own end
        at = float(event.get("at") or due)
        lines = [
            self._line(f"{s['trial']}: {_describe_step(s, self.scene)}{_ports(s, event)}", "warn", at)
            for s in starts
        ]
        lines += [self._line(f"{s['trial']} ends", "", at) for s in ends]
        for step in starts:
            lines += self._expect(step, began=True, at=at)
        for step in ends:
            self._proofs = [p for p in self._proofs if p.occurrence != step["trial"]]
            lines += self._expect(step, began=False, at=at)
        return lines + [self._line(f"problem: {p}", "bad", at) for p in _as_strings(event.get("problems"))]

    def _expect(self, step: Event, *, began: bool, at: float) -> list[ProgressLine]:
        """Register the observations needed to confirm that the step is active, or healed."""
        lines: list[ProgressLine] = []
        # Under churn, each join and leave is reported separately.
        for claim in step.get("claims", ()) if step.get("kind") != "churn" else ():
            if claim == "cut":
                old, new = (self._before, self.scene.cuts) if began else (self.scene.cuts, self._before)
                waits: set[Any] = {
                    p
                    for p, passed in self._passed.items()
                    if passed and new.severs(*p) and not old.severs(*p)
                }
            elif claim in ("down", "paused", "clock"):
                waits = set(step.get("targets", ()))
                if not began:
                    waits = {n for n in waits if not self._still_faulted(claim, n)}
            else:
                continue
            if waits:
                proof = _PendingEvidence(str(step["trial"]), claim, len(waits), waits, began, at)
                self._proofs.append(proof)
                # Observations made while a change is being applied precede it in the journal.
                for subject in sorted(waits):
                    seen = self._seen.get((claim, subject, began), float("-inf"))
                    if seen >= at - NEAR_S:
                        lines += self._record_evidence(claim, subject, began=began, at=seen)
        return lines

    def _still_faulted(self, claim: str, node: str) -> bool:
        """Return whether another fault keeps the node in the same condition."""
        return self.scene.skewed(node) if claim == "clock" else self.scene.status(node) == claim

    def _record_evidence(
        self, claim: str, subject: Any, *, began: bool, at: float | None = None
    ) -> list[ProgressLine]:
        """Record an observation; return a line for each fault whose evidence it completes."""
        lines = []
        self._seen[claim, subject, began] = self.scene.now if at is None else at
        for proof in list(self._proofs):
            if proof.claim != claim or proof.began is not began or subject not in proof.waits:
                continue
            proof.waits.discard(subject)
            proof.since = max(proof.since, at or self.scene.now)
            if not proof.waits:
                self._proofs.remove(proof)
                lines.append(self._verified_line(proof))
        return lines

    def _verified_line(self, proof: _PendingEvidence) -> ProgressLine:
        n = proof.of
        if proof.began:
            seen = {
                "cut": f"{n} of {n} monitored pairs cut",
                "down": f"{count(n, 'node')} down",
                "paused": f"{count(n, 'node')} paused",
                "clock": f"clock skew measured on {count(n, 'node')}",
            }[proof.claim]
            return self._line(f"{proof.occurrence} active (verified: {seen})", "", proof.since)
        seen = {
            "cut": f"{n} of {n} monitored pairs reachable",
            "down": f"{count(n, 'node')} restarted",
            "paused": f"{count(n, 'node')} resumed",
            "clock": f"clock restored on {count(n, 'node')}",
        }[proof.claim]
        return self._line(f"{proof.occurrence} healed (verified: {seen})", "", proof.since)

    def _on_beat(self, event: Event) -> list[ProgressLine]:
        pair, through = (str(event["pair"][0]), str(event["pair"][1])), bool(event["through"])
        self._passed[pair] = through or self._passed.get(pair, False)
        return self._record_evidence("cut", pair, began=not through, at=event.get("since"))

    def _on_sweep(self, event: Event) -> list[ProgressLine]:
        """Report the first reachability scan after each state change, if any pairs should be cut."""
        running = [n for n in self.scene.names if self.scene.status(n) == "running"]
        both, every = self.scene.cuts.agreement(Cuts.read(event.get("reach")), running)
        if not every or self._swept is self.scene.state:
            return []
        self._swept = self.scene.state
        blind = sum(not passed and self.scene.cuts.severs(*pair) for pair, passed in self._passed.items())
        if blind and both == every:
            text = f"reachability scan: no evidence for {count(blind, 'pair')} whose probes have never passed"
            return [self._line(text, "warn")]
        tone = "" if both == every else "bad"
        return [self._line(f"reachability scan: {both} of {every} pairs that should be cut are cut", tone)]

    def _on_down(self, event: Event) -> list[ProgressLine]:
        node = str(event["node"])
        left = [self._line(f"{node} left", "warn")] if self._churns(node) else []
        return left + self._record_evidence("down", node, began=True)

    def _on_paused(self, event: Event) -> list[ProgressLine]:
        return self._record_evidence("paused", str(event["node"]), began=True)

    def _on_resumed(self, event: Event) -> list[ProgressLine]:
        return self._record_evidence("paused", str(event["node"]), began=False)

    def _on_clock(self, event: Event) -> list[ProgressLine]:
        node, restored = str(event["node"]), bool(event.get("restored"))
        lines = [self._line(f"{node}: {p}", "bad") for p in _as_strings(event.get("problems"))]
        if not restored and not event.get("offset_ns"):
            return lines  # the node has no process whose clock could be read
        return lines + self._record_evidence("clock", node, began=not restored)

    def _on_storage(self, event: Event) -> list[ProgressLine]:
        if str(event["what"]).endswith("_end"):
            return []
        return [self._line(f"{event['node']}: {event['why']}", "" if event["verified"] else "bad")]

    def _on_activity(self, event: Event) -> list[ProgressLine]:
        """Report a finished Chaos Toolkit activity; one without a ``trial`` is a rollback."""
        good = event.get("status") == "succeeded"
        label = event.get("trial") or f"rollback '{event.get('name')}'"
        return [
            self._line(f"{label}: {describe_activity(cast('ActivityEvent', event))}", "" if good else "bad")
        ]

    def _on_probe(self, event: Event) -> list[ProgressLine]:
        """Report a Chaos Toolkit probe whose result has changed."""
        key, met = f"probe {event.get('key')}", event.get("met")
        before, self._reported[key] = self._reported.get(key, "True"), str(met)
        if str(met) == before:
            return []
        name, answer = event.get("name"), shown(event.get("output"))
        if met is None:
            return [self._line(f"probe {name} could not be run: {event.get('why')}", "warn")]
        within = "is within its tolerance again" if met else "is not within its tolerance"
        return [self._line(f"{name} {within}: {answer}", "" if met else "warn")]

    def _on_lapsed(self, event: Event) -> list[ProgressLine]:
        node = f" of {event['node']}" if event.get("node") else ""
        return [
            self._line(
                f"fault interrupted: {event.get('what')}{node}: {event.get('detail', '')}",
                "bad",
                event.get("from"),
            )
        ]

    def _on_trigger(self, event: Event) -> list[ProgressLine]:
        if event.get("met"):
            return [self._line(f"{event['step']}: its condition is met")]
        return [self._line(f"{event['step']}: its condition was not met in time", "bad")]

    # --- nodes ------------------------------------------------------------------------------------

    def _on_exited(self, event: Event) -> list[ProgressLine]:
        if event.get("expected"):
            return []
        code = event.get("code")
        cause = f"killed by signal {-code}" if isinstance(code, int) and code < 0 else f"with code {code}"
        return [self._line(f"{event['node']} exited unexpectedly, {cause}{Crash.of(event).quote}", "bad")]

    def _on_sample(self, event: Event) -> list[ProgressLine]:
        silent = {
            n
            for n, answers in self.scene.answers.items()
            if answers is False and self.scene.status(n) == "running"
        }
        if self.scene.zero is None:
            have, of = sum(a is True for a in self.scene.answers.values()), len(self.scene.names)
            first = next(
                (n for n in self.scene.names if n in silent and self.scene.failure_reasons.get(n)), None
            )
            silence = f" ({first}: {self.scene.failure_reasons[first]})" if first else ""
            missing = f"{have} of {count(of, 'node')} responding{silence}"
            if have == of and self._awaited:  # the engine announces each new reason
                return []
            if have == of and self.scene.standing:
                open_ = [str(r["reason"]) for r in self.scene.standing if r["answer"] != "held"]
                missing = "; ".join(dict.fromkeys(open_)) or "its conditions are met and must keep holding"
            if missing == self._reported.get("waiting"):
                return []
            if lines := self._throttled_line(f"waiting for the steady state: {missing}"):
                self._reported["waiting"] = missing
            return lines
        lost = [n for n in self.scene.names if n in silent - self._silent]
        back = [n for n in self.scene.names if n in self._silent - silent and self.scene.answers.get(n)]
        self._silent = silent
        lines = []
        if lost:
            why = self.scene.failure_reasons.get(lost[0])
            verb = "is not responding" if len(lost) == 1 else "are not responding"
            lines.append(self._line(f"{format_names(lost)} {verb}{f' ({why})' if why else ''}", "warn"))
        if back:
            lines.append(
                self._line(f"{format_names(back)} {'is' if len(back) == 1 else 'are'} responding again")
            )
        return lines

    def _on_crashed(self, event: Event) -> list[ProgressLine]:
        if event.get("expected"):
            return []
        crash = Crash.of(event)
        verb, tone = ("crashed", "bad") if event["certain"] else ("may have crashed", "warn")
        return [self._line(f"{crash.node} {verb} ({crash.how}){crash.quote}", tone)]

    def _on_log(self, event: Event) -> list[ProgressLine]:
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
        why = event.get("why")
        return [] if why in ("plan", "end", *_EARLY) else [self._line(f"healing everything ({why})", "warn")]

    def _on_healed(self, event: Event) -> list[ProgressLine]:
        return [self._line(f"NOT HEALED: {text}", "bad") for text in event.get("left", ())]

    def _on_kept(self, event: Event) -> list[ProgressLine]:
        word = str(event.get("verdict", ""))
        tone = {"held": "good", "violated": "bad"}.get(word, "warn")
        lines = [self._line(f"verdict: {word}", tone)]
        lines += [self._line(f"  {reason}", tone) for reason in event.get("reasons", ())]
        return [*lines, self._line("the network is kept running until Ctrl-C or 'seatrial down'", "warn")]

    def _on_end(self, event: Event) -> list[ProgressLine]:
        why, detail = event.get("why"), event.get("detail")
        if why in _EARLY:
            return [self._line(f"the trial is over: {_EARLY[why]}")]
        words = "the trial is over" if why == "plan" else f"the trial ended early ({why})"
        return [self._line(f"{words}{f': {detail}' if detail else ''}", "" if why == "plan" else "bad")]


_EARLY = {"violated": "an expectation is definitively violated", "decided": "all recovery expectations held"}
"""Normal reasons for a trial to end before its plan does."""


def _near(planned: float | None, due: float) -> bool:
    return planned is not None and abs(planned - due) <= NEAR_S


def _describe_step(step: Event, state: RunState) -> str:
    """Describe a step, using its ``text`` from the journal if present.

    Examples: ``partition: a = n1–n4, b = n5–n8``; ``isolate n3: rest = n1 n2``; ``kill n3``.
    """
    kind = str(step.get("text") or step.get("kind", ""))
    if "undisturbed" in step.get("claims", ()):
        return f"{kind}, skipped in this control trial"
    if step.get("kind") == "activity":
        return "an activity begins"
    sides = step.get("sides") or {}
    if sides:
        sideless = set(step.get("targets", ())).difference(*sides.values())
        targets = f" {state.format_nodes(n for n in step['targets'] if n in sideless)}" if sideless else ""
        return f"{kind}{targets}: " + ", ".join(
            f"{side} = {state.format_nodes(values)}" for side, values in sides.items()
        )
    draws = {} if step.get("kind") in ("churn", "damage") else step.get("draws") or {}
    ranges = "".join(f", {field} {_format_range(field, values)}" for field, values in draws.items() if values)
    return f"{kind} {state.format_nodes(step.get('targets', ()))}{ranges}"


def _ports(step: Event, change: Event) -> str:
    """Describe the ports that a step blocks, or return "" if it is not a per-port partition."""
    if "port_cut" not in step.get("claims", ()):
        return ""
    closed = (change.get("state") or {}).get(PortCut.key) or {"blocks": [], PortCut.pairs: []}
    hit = {i for i, block in enumerate(closed["blocks"]) if set(block) & set(step.get("targets", ()))}
    ports = dict.fromkeys(str(p) for i, j, of in closed[PortCut.pairs] if {i, j} <= hit for p in of)
    return f"; blocked ports: {', '.join(map(clean, ports))}" if ports else ""


def _format_range(field: str, of: Mapping[str, float]) -> str:
    """Format the targets' randomly chosen values as a single value or a range."""
    from faults.quantities import FORMATTERS

    unit = "ppm" if field == "drift" else " s"
    ends = (min(of.values()), max(of.values()))
    return " to ".join(
        dict.fromkeys(FORMATTERS[field](end) if field in FORMATTERS else f"{end:+g}{unit}" for end in ends)
    )


def _as_strings(value: Any) -> list[str]:
    return [str(v) for v in value] if isinstance(value, list | tuple) else [str(value)] if value else []
