"""A log file that the agent's and the engine's real code search for the patterns of ``no_crash``."""

from pathlib import Path
from types import SimpleNamespace

from faults.agent.logs.tail import Tail
from runner.engine.observe.logs import LogFollower
from runner.predicates.standard.panics import NoCrashOrPanic


class FollowedLog:
    """One node's log. ``events`` has what the engine journals, and ``now`` is the clock."""

    def __init__(self, path: Path, patterns=None, node="n1"):
        self.path, self.now, self.events = path, 0.0, []
        path.touch()
        driver = SimpleNamespace(
            network=SimpleNamespace(groups=[]),
            log_of=lambda _: path,
            link=SimpleNamespace(request=self._tail),
        )
        self.follower = LogFollower(
            driver,
            [node],
            patterns or NoCrashOrPanic().watched_patterns(),
            lambda event, **fields: self.events.append({"event": event, **fields}),
        )
        self.tail = Tail(SimpleNamespace(task=lambda *_: None), self.follower.handle_event, lambda: self.now)
        self.follower.follow()

    def _tail(self, _, files, patterns, **__):
        return {"absent": self.tail.follow(files, patterns)}

    def read(self, t):
        self.now = t
        list(self.tail.read())

    def write(self, t, text):
        self.read(t - 0.05)
        with self.path.open("a", newline="") as file:
            file.write(text)
        self.read(t)

    def close(self):
        self.tail.close()
