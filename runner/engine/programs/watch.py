"""Inspects each node's processes after every start, once its start script has done its work."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from runner.engine.programs import code_files
from runner.engine.programs.inventory import Inspection, Inventory
from runner.engine.programs.launch import Place
from runner.engine.readiness import Readiness
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver
from runner.networks.local import LocalDriver
from runner.plan.model import Plan
from runner.records.events.run import InspectedEvent
from runner.records.events.writing import Write, emit
from runner.records.running_programs import Running

MAX_NODES = 16
"""The nodes of a group share one command, so only this many are inspected, and the first of each version."""
RETRY_S, MAX_RETRY_S = 0.1, 2.0
START_S = 1.0
"""The time for the start script of a node that neither listens on a port nor has a readiness check."""
_PROCESS_DRIVERS = ("local", "attach", "ssh")
"""The other drivers run containers, whose images the ``programs`` event identifies."""


class ProgramContext(Protocol):
    """The parts of a run that the inspections use."""

    driver: Driver
    readiness: Readiness
    write: Write


class ProgramWatch:
    """Follows the journal's events, and runs one inspection at a time in a worker thread."""

    def __init__(self, live: ProgramContext, project: str, run: Path) -> None:
        self._live, self._project, self._run = live, project, run.resolve()
        network = live.driver.network
        self._candidates = [group for group in network.groups if group.versions and not group.waits]
        groups = [one for one in network.groups if one.use is None and network.driver in _PROCESS_DRIVERS]
        self._groups = {node: group for group in groups for node in group.members}
        self._watched = {node for group in groups for node in group.members[:MAX_NODES]}
        self._is_local = isinstance(live.driver, LocalDriver)
        self._inventory = Inventory(self._place_of if self._is_local else None)
        self._versions = {(group.name, group.version) for group in groups}
        self._due = dict.fromkeys(self._watched, time.monotonic())
        """Node → when it started, until that start has been inspected."""
        self._listeners: set[str] = set()
        self._same_images: dict[str, bool] = {}
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="programs")
        self._pending: tuple[Future[list[str]], dict[str, float]] | None = None
        self._retry_at = 0.0
        self._journaled: dict[tuple[str, str], set[str]] = {}
        self._baseline: Future[list[str]] | None = None

    def follow(self, event: Mapping[str, Any]) -> None:
        """Take note of a node's start, and of the images of a deployment."""
        if event["event"] == "started" and (group := self._groups.get(event["node"])):
            if (version := (group.name, event.get("version"))) not in self._versions:
                self._versions.add(version)
                self._watched.add(event["node"])
            if event["node"] in self._watched:
                self._due[event["node"]], self._retry_at = time.monotonic(), 0.0
        elif event["event"] == "exited":
            self._due.pop(event["node"], None)
        elif event["event"] == "programs":
            for group in (group for group in self._candidates if group.images):
                rows = [row for row in event["programs"] if row["group"] == group.name]
                old, new = (
                    {row["sha256"] for row in rows if row.get("version") == version}
                    for version in (None, [*group.versions][-1])
                )
                if old and new and None not in old | new:
                    has_sidecars = self._live.driver.network.driver == "kubernetes"
                    self._same_images[group.name] = new <= old if has_sidecars else new == old

    def poll(self) -> None:
        """Collect a finished inspection, and begin the next one if a node is due."""
        now = time.monotonic()
        if self._pending and self._pending[0].done():
            (future, started), self._pending = self._pending, None
            for node in future.result():
                if self._due.get(node) == started[node]:
                    del self._due[node]
            self._journal_code()
            waited_s = now - max(self._due.values(), default=now)
            self._retry_at = now + min(RETRY_S + waited_s / 10, MAX_RETRY_S)
        if self._pending or now < self._retry_at:
            return
        due = {
            node: at for node, at in self._due.items() if self._live.readiness.has_passed(node) is not False
        }
        if due:
            # Before the steady state, it is not yet known which nodes listen.
            quiet = due.keys() - self._listeners if self._baseline else set()
            ready = {node for node in quiet if now - due[node] > START_S or self._groups[node].ready}
            self._pending = self._pool.submit(self._inspect, list(due), ready), due

    def has_baseline(self) -> bool:
        """Inspect the nodes in their steady state; return whether that is done, so that faults may begin."""
        if self._baseline is None and self._watched:
            self._baseline = self._pool.submit(self._inspect, sorted(self._watched), set(self._watched))
            self._due.clear()
        return self._baseline is None or self._baseline.done()

    def inspect_last(self, meanwhile: Callable[[], None]) -> None:
        """Inspect the nodes once more, and check that their programs are still on disk as they ran."""
        nodes = sorted(self._watched)
        ready = {node for node in nodes if node not in self._listeners and node not in self._due}

        def work() -> None:
            if nodes:
                self._inspect(nodes, ready, is_last=True)
            if self._is_local:
                changes = code_files.changed_on_disk(sorted(self._inventory.programs))
                self._inventory.replaced |= dict.fromkeys(changes)

        future = self._pool.submit(work)
        while not wait([future], MAX_RETRY_S / 4).done:
            meanwhile()
        future.result()
        self._journal_code()

    def _journal_code(self) -> None:
        """Record what each version runs, so that a new build may keep its version string."""
        programs = self._inventory.programs.copy()
        for group in self._candidates:
            for version in (group.version or "", *group.versions):
                own = (one for one in programs if (one.group, one.version) == (group.name, version))
                hashes = {one.sha256 for one in own if one.role in ("main", "module", "library")}
                name = version if version in group.versions else ""
                if hashes - self._journaled.get((group.name, name), set()):
                    self._journaled[group.name, name] = hashes
                    emit(
                        self._live.write,
                        InspectedEvent,
                        group=group.name,
                        version=name,
                        sha256=sorted(hashes),
                    )

    def is_candidate_same(self, plan: Plan) -> bool | None:
        """Return whether the last version of every group is its initial one again; None while unknown."""
        compared = dict(self._inventory.is_same)
        results = [*self._same_images.values(), *compared.values()]
        # The built-in network receives its version's name, and reports it.
        if not all(results) or any(group.use for group in self._candidates):
            return False
        for group in (group for group in self._candidates if group.name not in self._same_images):
            upgraded = {
                node
                for one in plan.occurrences
                if "version" in one.fault.claims() and getattr(one.fault, "to", "") == [*group.versions][-1]
                for node in one.chosen.targets
                if node in group.members[:MAX_NODES]
            }
            if not upgraded or not upgraded <= compared.keys():
                return None
        return True if results else None

    def record(self, plan: Plan) -> Running:
        """Return what the nodes have run."""
        inventory = self._inventory
        programs = tuple(sorted(inventory.programs.copy()))
        return Running(programs, tuple(inventory.replaced.copy()), self.is_candidate_same(plan))

    def close(self) -> None:
        """Stop inspecting."""
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _inspect(self, nodes: list[str], ready: set[str], *, is_last: bool = False) -> list[str]:
        """Record and return the nodes that have started: those that listen, and the ``ready`` ones."""
        found: Mapping[str, Inspection] = {}
        with suppress(LinkError):  # the run reports a lost host
            reply = self._live.driver.link.request(
                "invocations", nodes=nodes, details=self._is_local, within_s=120
            )
            found = reply["nodes"]
        started = [node for node, one in found.items() if one["listens"] or node in ready]
        self._listeners.update(node for node in started if found[node]["listens"])
        for node in found if is_last else started:
            with suppress(OSError):  # a file that vanished, or that the runner may not read
                self._inventory.add(node, self._groups[node], found[node], has_started=node in started)
        return started

    def _place_of(self, node: str) -> Place:
        driver = self._live.driver
        assert isinstance(driver, LocalDriver)

        def readable(path: str) -> str:
            with suppress(OSError):
                return path and str(driver.readable_path(Path(path)))
            return path

        return Place(self._project, str(self._run), str(driver.data_of(node)), readable)
