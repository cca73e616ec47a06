"""A stored run: its verdict, and its journal as tables and graphs."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.api.errors import InputError, error_of
from runner.api.loading import find_run, wall_seconds
from runner.judge.judge import gc_disabled, judge
from runner.records import exit_codes
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Outcome, Verdict, VerdictError
from runner.records.verdict_file import read_verdict
from runner.scenario import load
from runner.scenario.model import Scenario
from runner.tables import deliveries, requests
from runner.tables.facts import FactTable, fact_table
from runner.tables.selection import SelectionError

if TYPE_CHECKING:
    import networkx as nx
    import pandas as pd


def open_run(folder: str | os.PathLike[str]) -> Run:
    """Open a run directory, given its path or its name under ``runs``. Raises InputError.

    Runs of earlier versions, compressed runs and runs in progress all open.
    """
    return Run(find_run(Path(folder).expanduser()).absolute())


class Run:
    """A run directory. Times are seconds since the steady state. Unreadable data raises InputError.

    Each table also has them as ``wall_time``.

    It is true only if the run held. Its verdict is the stored one; ``seatrial judge`` recomputes it.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def __repr__(self) -> str:
        try:
            return f"<Run {self.folder.name}: {self.verdict}>"
        except InputError:
            return f"<Run {self.folder.name}: unreadable>"

    def __bool__(self) -> bool:
        """Return whether the run held, so that ``assert seatrial.run(...)`` cannot pass by accident."""
        return self.verdict == "held" and self.result.exit_code == exit_codes.HELD

    @cached_property
    def result(self) -> Verdict:
        """The content of ``verdict.json``. A run that has none is judged from its journal."""
        if (stored := read_verdict(self.folder)) is not None:
            try:
                return Verdict.from_json(stored)
            except VerdictError as error:
                raise InputError(str(error), folder=self.folder) from None
        scenario = _scenario(self.folder)
        with open_journal(self.folder) as journal:
            return judge(scenario, journal)

    @property
    def verdict(self) -> Outcome:
        """``held``, ``violated`` or ``inconclusive``."""
        return self.result.verdict

    @property
    def reasons(self) -> tuple[str, ...]:
        """The reasons for the verdict, the most important first."""
        return self.result.reasons

    def assert_held(self) -> None:
        """Raise ViolatedError, InconclusiveError or RunError unless the run held."""
        __tracebackhide__ = True
        if not self:
            raise error_of(self.result.exit_code, [*self.reasons, *self.result.remedies], self.folder)

    def facts(self, *names: str, nodes: str | Sequence[str] = ()) -> pd.DataFrame:
        """Return one row per sample and node, with a column for each named fact (default: all reported).

        The other columns are ``time_s``, ``node`` and ``responds``. A block has two columns, such as ``head``
        (its height) and ``head_hash``. A node that did not respond has no values, and ``responds`` is missing
        if Seatrial could not observe the node. Built-in facts, such as ``cpu_time``, ``memory`` or ``lag``,
        are included only if they are named. Those that Seatrial measures need no response.
        """
        from runner.api.frames import fact_frame

        table = read_facts(self.folder, names, [nodes] if isinstance(nodes, str) else list(nodes))
        return self._with_wall_time(fact_frame(table))

    def requests(self) -> pd.DataFrame:
        """Return one row per workload request.

        The columns are ``time_s`` (the scheduled time), ``workload``, ``node``, ``key``, ``outcome``
        (``acknowledged``, ``refused`` or ``unknown``), ``latency_ms``, ``lost``, which is missing unless
        the final read-back decided it, and ``phase`` (``before``, ``during`` or ``after`` the faults; missing
        in the warm-up).
        """
        from runner.api.frames import frame

        with open_journal(self.folder) as journal:
            rows = requests.request_rows(journal)
        types = {"time_s": "float", "latency_ms": "float", "lost": "boolean"}
        return self._with_wall_time(frame(requests.COLUMNS, rows, types))

    def throughput(self, every: str | float = "1s") -> pd.DataFrame:
        """Return one row per workload and interval of ``every``, a duration or seconds, while it was sending.

        The columns are ``time_s`` (the interval's start), ``workload``, ``sent_per_s`` and
        ``acknowledged_per_s``. An acknowledgement counts when it arrived.
        """
        from runner.api.frames import frame

        every_s = wall_seconds("every", every if isinstance(every, str) else f"{every:f}s")
        if every_s < 0.001:
            raise InputError(f"every: '{every}' is too short: use at least 1ms")
        with open_journal(self.folder) as journal:
            rows = requests.throughput_rows(journal, every_s)
        types = dict.fromkeys(("time_s", "sent_per_s", "acknowledged_per_s"), "float")
        return self._with_wall_time(frame(requests.THROUGHPUT_COLUMNS, rows, types))

    def wall_time(self, time_s: Any) -> Any:
        """Convert seconds since the steady state, or a Series of them, to the runner's time in UTC."""
        from runner.api.frames import timestamps

        return timestamps(self._steady_at, time_s)

    @cached_property
    def _steady_at(self) -> datetime | None:
        began, zero = None, 0.0
        with open_journal(self.folder) as journal:
            for event in journal.events(brief=lambda: True):
                if began is None and event.get("wall"):
                    began = datetime.fromisoformat(event["wall"]) - timedelta(seconds=event["t"])
                if event["event"] == "steady":
                    zero = event["zero"]
                    break
            return began and began + timedelta(seconds=zero)

    def _with_wall_time(self, table: pd.DataFrame) -> pd.DataFrame:
        if "wall_time" not in table:  # a fact may have that name
            table["wall_time"] = self.wall_time(table["time_s"])
        return table

    def deliveries(self) -> pd.DataFrame:
        """Return one row per message of a ``propagates`` pattern and node that had to receive it.

        A message that never arrived has a row too: its delay is censored at ``observed_ms``.

        ``pattern``, ``message`` and ``phase`` identify the message. ``origin`` is the first node that logged
        it, at ``time_s`` since the steady state. ``node`` is the receiver; the origin has a row too.
        ``delivered`` says whether the receiver logged the message, and ``delay_ms`` how much later (NaN if
        never). ``observed_ms`` is how long the logs were read after ``time_s``. ``timestamped`` says whether
        both lines were timed by their timestamps.
        """
        from runner.api.frames import frame

        scenario = _scenario(self.folder)
        with open_journal(self.folder) as journal:
            rows = deliveries.delivery_rows(scenario, journal)
        numbers = dict.fromkeys(("time_s", "delay_ms", "observed_ms"), "float")
        types = {**numbers, "delivered": "bool", "timestamped": "boolean"}
        return self._with_wall_time(frame(deliveries.COLUMNS, rows, types))

    def graph(self, at: str | float | None = None, *, kind: str = "overlay") -> nx.Graph[str]:
        """Return the peer graph of the last sample up to a time (default: as last observed).

        ``at`` is a time such as ``12.5``, ``"split + 5s"`` or ``"end of split"``. ``kind`` is ``overlay``,
        ``sockets``, ``reach`` (pairs that can reach each other both ways) or the name of a reported graph.
        Nodes have the attributes ``group``, ``zone``, ``stake``, ``helper`` and ``status``. An unobserved
        graph raises InputError instead of being empty.
        """
        from runner.tables.graphs import graph_at

        with open_journal(self.folder) as journal:
            return graph_at(journal, at, kind)


def read_facts(folder: Path, facts: Sequence[str], nodes: Sequence[str]) -> FactTable:
    """Tabulate a run's facts. Raises InputError."""
    with open_journal(folder) as journal:
        return fact_table(journal, facts, nodes, lambda: _scenario(folder))


def _scenario(folder: Path) -> Scenario:
    loaded = load(RunDirectory(folder).scenario)
    if loaded.scenario is None:
        raise InputError(*map(str, loaded.problems))
    return loaded.scenario


@contextmanager
def open_journal(folder: Path) -> Iterator[Reader]:
    """Open a run's journal, and turn the errors of reading it into InputError."""
    journal = Reader(RunDirectory(folder).journal)
    try:
        with gc_disabled():
            yield journal
    except (JournalError, SelectionError) as error:
        raise InputError(str(error)) from None
    except (KeyError, TypeError, ValueError, AttributeError, IndexError) as error:
        raise InputError(f"{journal.path}: the journal is damaged: {error!r}") from error
