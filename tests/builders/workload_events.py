"""Synthetic workload journal events, generated from three functions that model the network."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from math import ceil
from typing import Any

from tests.builders.journals import ZERO, Journal

Answer = tuple[str, Any]
"""``("ok", ms)``, ``("refused", why)`` or ``("unknown", why)``."""
PREFIX = "st3fa9c1"


def runs(numbers: Iterable[int]) -> str:
    """``0-4,7``."""
    out: list[list[int]] = []
    for n in sorted(numbers):
        if out and n == out[-1][1] + 1:
            out[-1][1] = n
        else:
            out.append([n, n])
    return ",".join(f"{a}-{b}" if b > a else str(a) for a, b in out)


@dataclass
class Load:
    """A workload sent round-robin to ``nodes`` from ``at`` to ``until``, and read back from ``readers``.

    ``answer(node, due)`` gives a request's outcome, and ``stored(reader, node, number, due)`` its number of
    copies. With ``walks``, ``stored`` gives the time at which it is read (None: never), and ``height(t)`` the
    reader's progress.
    """

    nodes: list[str]
    until: float
    at: float = ZERO
    rate: float = 50.0
    name: str = "payments"
    timeout: float = 5.0
    answer: Callable[[str, float], Answer] = lambda node, due: ("ok", 4.0)
    stored: Callable[[str, str, int, float], Any] = lambda reader, node, number, due: 1
    readers: list[str] | None = None
    read: dict[str, Any] = field(default_factory=dict)
    """Readers that could not be read to the end, and why."""
    walks: bool = False
    height: Callable[[float], int] = int
    late_s: Callable[[float], float] = lambda t: 0.001
    busy: Callable[[float], float] | None = None
    seeks: bool = True
    looks_s: float = 2.0
    header: dict[str, Any] = field(default_factory=dict)
    """Further fields of the ``workload`` event."""

    @property
    def every(self) -> float:
        return len(self.nodes) / self.rate

    def due(self, stream: int, number: int) -> float:
        return self.at + stream / self.rate + number * self.every

    def write(self, journal: Journal) -> Journal:
        readers = self.nodes if self.readers is None else self.readers
        journal.add(
            "workload",
            self.at,
            load=self.name,
            prefix=PREFIX,
            at=self.at,
            every=self.every,
            timeout=self.timeout,
            streams={n: [i, i / self.rate] for i, n in enumerate(self.nodes)},
            readers=readers,
            walks=self.walks,
            about="transactions to all",
            **self.header,
        )
        acked = self._write_responses(journal)
        if self.walks:
            self._walk(journal, acked, readers)
        elif self.seeks:
            for reader in readers:
                self._found(journal, self.until + 0.5, reader, acked)
        if self.seeks:
            nodes = {r: self.read.get(r, True) for r in readers}
            end = self.until + self.looks_s
            journal.add("sought", end, load=self.name, nodes=nodes, within=30.0)
        return journal

    def _write_responses(self, journal: Journal) -> list[tuple[str, int, int, float]]:
        streams_data: dict[int, dict[str, dict[str, Any]]] = defaultdict(dict)
        sent: dict[int, dict[str, int]] = defaultdict(dict)
        acked = []
        for stream, node in enumerate(self.nodes):
            number = 0
            while (due := self.due(stream, number)) < self.until - 1e-9:
                what, more = self.answer(node, due)
                ends = due + (more / 1000 if what == "ok" else self.timeout if what == "unknown" else 0.001)
                second = ceil(ends - self.at)
                entry = streams_data[second].setdefault(node, {"ok": [], "refused": {}, "unknown": {}})
                if what == "ok":
                    entry["ok"].append((number, more))
                    acked.append((node, stream, number, due))
                else:
                    entry[what].setdefault(more, []).append(number)
                sent[ceil(due + 1e-9 - self.at)][node] = number + 1
                number += 1
        done = dict.fromkeys(self.nodes, 0)
        for second in range(1, max([*streams_data, *sent], default=0) + 1):
            done |= sent.get(second, {})
            nodes = {}
            for node in self.nodes:
                entry = streams_data[second].get(node, {"ok": [], "refused": {}, "unknown": {}})
                nodes[node] = {
                    "sent": done[node],
                    "acked": runs(n for n, _ in entry["ok"]),
                    "ms": [ms for _, ms in sorted(entry["ok"])],
                    **{k: {w: runs(n) for w, n in entry[k].items()} for k in ("refused", "unknown")},
                }
            t = self.at + second
            busy = {} if self.busy is None else {"busy": self.busy(t)}
            journal.add("load", t, load=self.name, late_s=self.late_s(t), nodes=nodes, **busy)
        return acked

    def _found(self, journal: Journal, t: float, reader: str, acked: Iterable[Any], **more: Any) -> None:
        of, twice = defaultdict(list), defaultdict(list)
        for node, stream, number, due in acked:
            times = 1 if self.walks else self.stored(reader, node, number, due)
            if times:
                of[str(stream)].append(number)
            if times and times > 1:
                twice[str(stream)].append(number)
        streams_data = {k: {s: runs(n) for s, n in v.items()} for k, v in (("of", of), ("twice", twice))}
        journal.add("found", t, load=self.name, node=reader, **streams_data, **more)

    def _walk(self, journal: Journal, acked: list[Any], readers: list[str]) -> None:
        for reader in readers:
            by_second = defaultdict(list)
            for one in acked:
                when = self.stored(reader, *(one[0], one[2], one[3]))
                if when is not None:
                    by_second[ceil(when - self.at)].append(one)
            for second in range(1, ceil(self.until + self.looks_s - self.at)):
                t = self.at + second
                self._found(journal, t, reader, by_second.get(second, ()), height=self.height(t))
