"""The log events of a simulated run: real files, read by the real agent and engine code."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any

from faults.agent.logs.tail import Tail
from runner.engine.observe.logs import LogFollower
from runner.judge.signals.expressions import patterns
from runner.scenario.model import Scenario
from tests.truth.scenarios import driver_of
from tests.truth.timeline import time_of
from tests.truth.visibility import Visibility
from tests.truth.world import Script, World

CHATTER = "INF executed block, app hash is fine\n"
LINES = {
    "error_line": "ERR wrong app hash\n",
    "coloured_line": "\x1b[31mERR\x1b[0m wrong app hash\n",
    "long_line": "x" * 70_000 + " ERR wrong app hash\n",
    "flood": "ERR wrong app hash\n" * 300,
}
"""What a node logs at the start of each defect."""


def read_logs(scenario: Scenario, script: Script, visibility: Visibility) -> list[dict[str, Any]]:
    """Write the nodes' logs tick by tick, follow them, and return the events."""
    events: list[dict[str, Any]] = []
    now = 0.5
    logs = LogFollower(
        driver_of(scenario, None),
        script.nodes,
        patterns(scenario),
        lambda event, **fields: events.append({"event": event, **fields}),
    )
    no_loop = SimpleNamespace(task=lambda *_: None)
    with TemporaryDirectory() as folder, closing(Tail(no_loop, logs.handle_event, lambda: now)) as tail:
        files = {name: Path(folder, f"{name}.log") for name in script.nodes}
        for file in files.values():
            file.write_text(CHATTER * 3)
        tail.follow(files, logs._patterns)
        world = World(script) if any("ids" in pattern for pattern in logs._patterns.values()) else None
        for tick in range(script.last + 2):
            outages = {o.kind for o in visibility.outages if o.start <= tick < o.end}
            now = time_of(tick) - 0.05
            if "stalled reader" not in outages and (world or any(d.start == tick for d in script.defects)):
                tail.poll()
            for name in world.receivers(tick) if world else ():
                with files[name].open("a") as log:
                    log.write(f"INF received m{tick}\n")
            _write(files, script, visibility, tick)
            now = time_of(tick)
            if not outages & {"stalled reader", "backlog"}:
                list(tail.read())
            elif "stalled reader" not in outages:
                tail.poll()
    return events


def _write(files: dict[str, Path], script: Script, visibility: Visibility, tick: int) -> None:
    for episode in (*script.defects, *visibility.outages):
        for file in (files[name] for name in episode.nodes if episode.start == tick):
            if episode.kind in LINES:
                with file.open("a") as log:
                    log.write(LINES[episode.kind])
            elif episode.kind in ("rotation", "copytruncate"):
                if episode.kind == "rotation":
                    file.rename(file.with_suffix(f".log.{len(list(file.parent.iterdir()))}"))
                file.write_text(f"INF reopened the log at tick {tick}\n")
