"""Starts the rounds of read calls, and journals their results. All methods run in the engine's thread."""

from __future__ import annotations

import os
import threading
from collections.abc import Mapping
from concurrent.futures import Future
from math import inf
from pathlib import Path
from typing import Any, Protocol

from runner.engine.calls.arguments import Writes
from runner.engine.calls.client import CallClient
from runner.engine.calls.group_round import NEW_BLOCKS, GroupRounds, Round
from runner.engine.interfaces import EventLoop
from runner.engine.wait_notices import REPEAT_S, WaitNotices
from runner.judge.live.live_judge import LiveJudge
from runner.records.events.base import since
from runner.records.events.calls import AnswersEvent, OldBlocksEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import emit
from runner.state.version_periods import VersionPeriods

MAX_NODES = 8
"""Per group and version."""


class CallContext(EventLoop, Protocol):
    """The parts of a run that read calls use."""

    watch: LiveJudge


class CallRounds:
    """One round at a time, with a thread for each group that has versions."""

    def __init__(self, live: CallContext, seed: int) -> None:
        self._live, self._scenario = live, live.watch.scenario
        is_measured = any(step.measure for step in self._scenario.timeline)
        groups = [
            one for one in self._scenario.network.groups if is_measured and one.versions and not one.helper
        ]
        salt = os.urandom(16)
        self._groups = [GroupRounds(self._scenario, group, salt, seed) for group in groups]
        self._writes = Writes()
        self._writes_from = -inf
        self._facts: Mapping[str, Mapping[str, Any]] = {}
        self._running: dict[GroupRounds, Future[None]] = {}
        self._step: str | None = None
        self._began = 0.0
        self._notices = WaitNotices(after_s=REPEAT_S)

    def follow(self, record: Mapping[str, Any]) -> None:
        """Process one journaled event."""
        if not self._groups:
            return
        self._writes.follow(record)
        if record["event"] == "period":  # these writes met the period's versions, and are final by now
            self._writes_from = record["from"]
        elif record["event"] == "sample" and self._running:
            self._facts = self._live.watch.honest_facts()

    def start(self, step: str | None) -> None:
        """Begin the round that belongs to a step's period, or with None the one before the timeline."""
        live, index = self._live, self._live.watch.history.index
        self._step, self._began, self._facts = step, live.clock.now(), live.watch.honest_facts()
        versions = VersionPeriods(index.model_timeline, index.lifecycle_events, index.replacements)
        client = CallClient(live.driver, Path(self._scenario.folder))
        for rounds in self._groups:
            running = [node for node in rounds.group.members if node in self._facts]
            ran = {node: versions.during(node, self._began, self._began) if step else "" for node in running}
            this = Round(
                step,
                client,
                previous=[node for node in running if ran[node] == ""][:MAX_NODES],
                candidate=[node for node in running if ran[node]][:MAX_NODES],
                writes=self._writes.after(self._writes_from, NEW_BLOCKS),
                prefixes=list(self._writes.prefixes.values()),
                facts=lambda: self._facts,
                precedes_halt=not step and self._scenario.timeline[0].fault.awaits_halts(),
            )
            if this.nodes:
                done = self._running[rounds] = Future()
                threading.Thread(target=_run, args=(rounds, this, done), name="calls", daemon=True).start()

    def poll(self) -> bool:
        """Journal a round that has ended, and return whether none is in progress."""
        if not all(done.done() for done in self._running.values()):
            if self._notices.is_due(f"{self._step}", "reading", self._live.clock.now()):
                emit(self._live.write, ProgressEvent, text="sending the read calls, also about old blocks")
            return False
        ended, self._running = self._running, {}
        for rounds, done in ended.items():
            done.result()
            for fields in rounds.event_fields():
                emit(self._live.write, AnswersEvent, step=self._step, **fields, **since(self._began))
            for fields in rounds.old_block_fields:
                emit(self._live.write, OldBlocksEvent, **fields)
        return True


def _run(rounds: GroupRounds, this: Round, done: Future[None]) -> None:
    try:
        rounds.run(this)
        done.set_result(None)
    except Exception as error:  # raised again in the engine's thread
        done.set_exception(error)
