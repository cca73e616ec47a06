"""The standard checks on processes and connections."""

from __future__ import annotations

from collections.abc import Iterator

from runner.predicates.connections.graph import Connected
from runner.predicates.standard.panics import NoCrashOrPanic
from runner.predicates.standard.recovery import RunningUp
from runner.records.standard_checks import NotChecked
from runner.scenario.checks.waivers import waivers_of
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import protocols_of
from runner.scenario.standard.conditions import (
    Condition,
    has_peers,
    named,
)


def up(scenario: Scenario) -> Iterator[Condition]:
    """Require every node that no fault has stopped."""
    yield named(RunningUp())


def connected(scenario: Scenario) -> Iterator[Condition]:
    """Require one peer graph, if the steady state showed lasting connections.

    The graph must have lasting connections in the [steady state](#the-steady-state).
    """
    if has_peers(scenario.network):
        no_graph = NotChecked("connected", "the nodes had no lasting connections before the faults")
        yield no_graph if scenario.derived.unconnected else named(Connected())


def no_crash(scenario: Scenario) -> Iterator[Condition]:
    """Watch the helpers too.

    ### Panics

    A thread can die while its process lives on. So the check also searches each node's whole log, and counts
    these lines as crashes:

    - Rust: ``thread 'x' panicked at``, and the panic hooks of ``tracing`` and ``color-eyre``.
    - Java: ``Exception in thread "x"``, and the uncaught-exception handlers of Kafka, ZooKeeper,
      Elasticsearch, Guava and others.
    - Python: ``Exception in thread x:``, and asyncio's ``Task exception was never retrieved``.
    - Node.js: the report of an uncaught error, ``uncaughtException`` and ``unhandledRejection``.
    - Go: a line that begins with ``panic:`` or ``fatal error:``.
    - Loggers, in text and JSON: the levels ``panic``, ``dpanic``, ``fatal`` and ``crit``, as zap, logrus,
      zerolog, slog, go-kit, log15, geth and klog write them.
    - The ``fatal`` lines of the [preset](#presets), such as CometBFT's ``CONSENSUS FAILURE``.

    These lines are not crashes:

    - The stack trace of a handled exception.
    - A quoted report: one that follows other words, or is in a field other than the message. At the level
      ``ERROR``, other words do not excuse ``thread 'x' panicked at``.
    - A panic, if its line or one within the next second says that it was recovered or caught.
    - A fatal level during a graceful stop. The [exit code](../stops.md#how-a-stop-is-judged) decides then.

    If a healthy node logs such a line, allow it by a part of its text, as in ``waive: {check: no_crash, line:
    metrics-push, reason: no collector in tests}``. Exits and all other lines still count. To forbid another
    line, expect ``{always: {not: {log: TEXT}}}``.

    The verdict waits until every log has been searched. If a part of a log is lost or unreadable, the result
    is unknown. If a node has no log at all, the verdict says that panics were not checked.
    """
    groups = scenario.network.groups
    has_helpers = any(group.helper for group in groups)
    protocols = protocols_of(scenario.network.observe, groups).values()
    fatal = tuple(dict.fromkeys(line for protocol in protocols for line in protocol.fatal))
    allowed = tuple(dict.fromkeys(waiver.line for waiver in waivers_of(scenario) if waiver.line))
    of = tuple(group.name for group in groups) if has_helpers else None
    yield named(NoCrashOrPanic(fatal=fatal, allowed=allowed, of=of))
