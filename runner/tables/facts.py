"""The nodes' facts over time, with one row per sample and node."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from itertools import product
from typing import Any

from faults.bounds import is_point
from runner.observers.peer_lists import ERROR_PREFIX, is_peer_fact
from runner.records.journal import Event
from runner.records.sample_decoding import facts_after
from runner.scenario.model import Scenario
from runner.tables.builtin_facts import BUILTIN_FACTS, builtin_rows
from runner.tables.selection import require_known

KEY_COLUMNS = ("time_s", "node")
RESPONDS = "responds"


@dataclass
class FactTable:
    """A dictionary-encoded table: most nodes share their state with others, or with the previous sample."""

    nodes: list[str] = field(default_factory=list)
    times_s: list[float] = field(default_factory=list)
    """The sample times, counted from the steady state."""
    states: dict[str, list[Any]] = field(default_factory=dict)
    """Column → its value in each state."""
    codes: array[int] = field(default_factory=lambda: array("I"))
    """Each row's state, by sample and then by node."""

    @property
    def columns(self) -> list[str]:
        """The names of all columns."""
        return [*KEY_COLUMNS, *self.states]

    def rows(self, *, changes: bool = False) -> Iterator[tuple[Any, ...]]:
        """Yield the rows; with ``changes``, only those that differ from the node's previous row."""
        # Transpose the columns into one tuple per distinct state. A row's code is the index of its state.
        states = list(zip(*self.states.values(), strict=True))
        previous: dict[str, tuple[Any, ...]] = {}
        for (time_s, node), code in zip(product(self.times_s, self.nodes), self.codes, strict=True):
            if not changes or previous.get(node) != states[code]:
                previous[node] = states[code]
                yield time_s, node, *states[code]


class _States:
    """Applies samples, which hold only changes. ``History`` does too, but at the cost of judging."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self.responds: list[bool | None] = [None]
        self.facts: list[Mapping[str, Any]] = [{}]
        self.current = dict.fromkeys(nodes, 0)

    def apply(self, sample: Event) -> None:
        """Update each node's state, which is its facts and whether it responds, from one sample.

        States are stored once, in the lists ``facts`` and ``responds``. A state's index there is its code,
        and ``current`` maps each node to its code. To save memory, nodes that had the same state and get the
        same update share the new state too.
        """
        current = self.current
        is_keyframe = bool(sample.get("key"))  # a keyframe has all facts, not only the changed ones
        # A transition is (previous code, ``id`` of the node's entry in the sample). The ``id`` is enough,
        # because identical entries are decoded as one object.
        codes_by_transition: dict[tuple[int, int], int] = {}
        for node, entry in (sample.get("nodes") or {}).items():
            previous_code = current.get(node)
            if previous_code is None:
                continue  # the node is not selected
            transition = (previous_code, id(entry))
            code = codes_by_transition.get(transition)
            if code is None:
                code = codes_by_transition[transition] = len(self.facts)
                self.facts.append(facts_after(self.facts[previous_code], entry, key=is_keyframe))
                self.responds.append(entry.get("answers", self.responds[previous_code]))
            current[node] = code


def fact_table(
    events: Iterable[Event],
    facts: Collection[str] = (),
    nodes: Collection[str] = (),
    scenario: Callable[[], Scenario] | None = None,
) -> FactTable:
    """Tabulate the named facts and nodes, or all nodes and all reported facts. Raises SelectionError.

    A node that did not respond has no reported values, rather than its previous ones. A built-in fact takes
    further passes over the events, and may call ``scenario``.
    """
    # Rows share states (a node's facts, and whether it responds). ``states`` collects them, and each row
    # stores only the index of its state, called its code.
    table = FactTable()
    states = _States(nodes=())  # replaced when the ``run`` event lists the nodes
    timeline_origin = 0.0
    for event in events:
        if event["event"] == "sample":
            states.apply(event)
            table.times_s.append(event["t"])
            table.codes.extend(states.current.values())
        elif event["event"] == "steady":
            timeline_origin = event["zero"]
        elif event["event"] == "run":
            names = [node["name"] for node in event.get("nodes", ())]
            require_known("node", nodes, names)
            states = _States(nodes or names)
    table.nodes = list(states.current)
    table.times_s = [round(t - timeline_origin, 3) for t in table.times_s]
    facts_per_state = [
        state if responds else {} for state, responds in zip(states.facts, states.responds, strict=True)
    ]
    owner = "the selection of nodes" if nodes else "the run"
    reported = set[str]().union(*states.facts)
    builtin = [fact for fact in dict.fromkeys(facts) if fact in BUILTIN_FACTS and fact not in reported]
    columns = _columns(facts_per_state, selected=facts, owner=owner)
    table.states = {RESPONDS: states.responds, **columns}
    if builtin:
        _fill(table, builtin, builtin_rows(events, scenario, builtin, table.nodes))
    return table


def _fill(table: FactTable, facts: Sequence[str], rows: Iterable[tuple[Any, ...]]) -> None:
    """Replace the columns of ``facts`` with a value for each row, which splits the shared states."""
    codes: dict[tuple[int, tuple[Any, ...]], int] = {}
    # The journal of a run in progress may have more rows by now.
    table.codes = array(
        "I", (codes.setdefault(row, len(codes)) for row in zip(table.codes, rows, strict=False))
    )
    table.states = {name: [values[old] for old, _ in codes] for name, values in table.states.items()}
    for position, fact in enumerate(facts):
        table.states[fact] = [values[position] for _, values in codes]


def _columns(states: list[Mapping[str, Any]], selected: Collection[str], owner: str) -> dict[str, list[Any]]:
    """Return a column for each fact. A block becomes two: its height, and ``NAME_hash``.

    ``states`` has the facts of each distinct node state. ``selected`` names the facts to keep (empty: all).
    An unknown fact raises SelectionError, whose message has ``owner`` as its subject.
    """
    names = sorted(
        fact
        for fact in set[str]().union(*states)
        if not is_peer_fact(fact) and not fact.startswith(ERROR_PREFIX)
    )
    # Derived fact → its source. As in predicates, a missing ``height`` is taken from the ``head`` block.
    derived = {"height": "head"} if "head" in names and "height" not in names else {}
    # Offer only the built-in facts that may be meant, so that the list of the others stays short.
    similar = (match for name in selected for match in get_close_matches(str(name), BUILTIN_FACTS, n=1))
    require_known("fact", selected, [*dict.fromkeys([*names, *derived, *similar])], owner)
    columns: dict[str, list[Any]] = {}
    for name in selected or [*names, *derived]:
        source = derived.get(name, name)
        values = [state.get(source) for state in states]
        # Prefix a fact whose name collides with a fixed column.
        column = f"fact:{name}" if name in (*KEY_COLUMNS, RESPONDS) else name
        # A block is a (height, hash) pair, which ``is_point`` recognises.
        holds_blocks = any(values) and all(value in (None, 0) or is_point(value) for value in values)
        if not holds_blocks:
            columns[column] = values
            continue
        columns[column] = [block[0] if block else block for block in values]
        if name not in derived:
            # Use a colon if another fact already has the name ``NAME_hash``.
            hash_column = f"{name}:hash" if f"{name}_hash" in names else f"{name}_hash"
            columns[hash_column] = [block[1] if block else None for block in values]
    return columns
