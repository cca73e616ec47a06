"""The one table of checks. Waivers, damage, wording and the manual are derived from it.

It has a row for each standard check, and for each other safety predicate.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Literal, NamedTuple

from runner.records.cause import Cause

IncidentKind = Literal[
    "crash",
    "conflict",
    "container",
    "rollback",
    "lost_block",
    "lost_chain",
    "lost_write",
    "duplicate_write",
    "stale_read",
    "not_linearizable",
    "execution_split",
    "dropped_transaction",
    "unrecovered",
]
Scope = Literal["steps", "nodes", "fact"]


class Words(NamedTuple):
    """A condition's short name, and what it demands."""

    name: str
    expected: str


class Damage(NamedTuple):
    """The failure of a safety check, which no gate tolerates."""

    kind: IncidentKind
    noun: str
    rank: int
    """Reports and searches present the lowest rank first."""


@dataclass(frozen=True)
class Check:
    """The facts about one check."""

    name: str
    _: KW_ONLY
    when: Literal["recovery", "always", "explicit"]
    """``recovery``: before the faults and after each. ``explicit``: only where ``expect`` has it."""
    module: str = ""
    """The module of ``runner.scenario.standard`` whose function ``name`` yields the conditions.

    The reference prints that function's docstring, from its second paragraph on.
    """
    result: str = ""
    """The name of its result in a verdict, if it applies ``always``."""
    subject: str = ""
    """What it examines, as in "conflicts not checked"."""
    words: Mapping[str, Words] = field(default_factory=dict)
    """By the condition's fact; the empty key is for a condition without one, and ``*`` for any."""
    about: str = ""
    """The condition, for the manual. Links here and in ``needs`` are relative to ``docs/``."""
    needs: str = "nothing"
    lacks: str = ""
    """Why it is not checked if the network file provides nothing for it."""
    implied_by: str = ""
    """A stronger check, with which this one is not reported as lacking."""
    damage: Damage | None = None
    waivable_by: tuple[Scope, ...] = ("steps", "nodes")
    """How a waiver may narrow it. Without ``steps``, it has one window, and must date its own failures."""
    uses_workload: bool = False
    on_blocks: bool = False
    """Whether it also applies to a fact that appears late, and to what nodes report in the final stop."""
    is_learned: bool = False
    """Whether the steady state only shows what the recovery must restore, and need not meet the check."""
    allows_gaps: bool = False
    """Whether a node that reports nothing for a while is left to the recovery."""
    forbids_event: bool = False
    """Whether a gate's ``never`` extends it from a window to the whole trial."""
    is_self_contained: bool = False
    """Whether its causes name their own versions and evidence, so that a report adds neither."""


_ROWS = (
    Check(
        "up",
        when="recovery",
        module="nodes",
        words={"": Words("nodes up", "every node responds")},
        about="Every node that should be running is up.",
    ),
    Check(
        "connected",
        when="recovery",
        module="nodes",
        subject="connections",
        words={"": Words("connected", "one peer graph")},
        about="The nodes form one [peer graph](peer-graph.md).",
        needs="observable connections",
    ),
    Check(
        "agree",
        when="recovery",
        module="chain",
        subject="agreement",
        words={
            "head": Words("one chain", "the same head"),
            "finalized": Words("one chain", "the same finalized block"),
            "state": Words("one state", "the same state"),
            "height": Words("in sync", "the same height"),
        },
        about="The nodes agree on `head`, `state` and `finalized`, and on every other fact that pairs a "
        "height with a hash. Nodes that report no such `head` must agree on `height`.",
        needs="these [facts](observing.md#facts)",
        lacks="no node reports 'head', 'height' or another point",
        waivable_by=("steps", "nodes", "fact"),
    ),
    Check(
        "progress",
        when="recovery",
        module="chain",
        words={
            "height": Words("new blocks", "a rising height at every node"),
            "finalized": Words("finality", "new finalized blocks at every node"),
        },
        about="`height` and `finalized` rise at every node.",
        needs="one of these facts",
        lacks="no node reports 'height' or 'finalized'",
        waivable_by=("steps", "nodes", "fact"),
    ),
    Check(
        "serves",
        when="recovery",
        module="service",
        subject="requests",
        words={"": Words("serving", "requests served as before the faults")},
        about="Each node has at least 75% of its pre-fault success rate, and a median latency within the "
        "workload's `timeout`.",
        needs="a [workload](workload.md)",
        lacks="there is no workload",
        uses_workload=True,
    ),
    Check(
        "healthy",
        when="recovery",
        module="roles",
        subject="health",
        words={"*": Words("healthy", "as healthy as before the faults")},
        about="Each [health fact](roles.md#health) that was in order before the faults is so again.",
        needs="a fact such as `synced`",
        waivable_by=("steps", "nodes", "fact"),
        is_learned=True,
    ),
    Check(
        "no_crash",
        when="always",
        module="nodes",
        result="no crash",
        words={"": Words("no crash", "no node exits unexpectedly or panics")},
        about="No node or helper exits unexpectedly, or logs a panic or a dead thread.",
        damage=Damage("crash", "a crash", 8),
        forbids_event=True,
    ),
    Check(
        "graceful_stop",
        when="always",
        result="no crash",
        subject="graceful stops",
        about="Each version stops cleanly.",
        needs="a graceful stop of each version",
    ),
    Check(
        "no_conflict",
        when="always",
        module="chain",
        result="no conflict",
        subject="conflicts",
        words={"finalized": Words("no conflict", "one finalized block at each height")},
        about="No two nodes finalize different blocks at one height.",
        needs="`finalized` as a height and a hash",
        lacks="no node reports 'finalized' with a hash",
        damage=Damage("conflict", "conflicting finality", 0),
        waivable_by=("nodes", "fact"),
        on_blocks=True,
        allows_gaps=True,
        forbids_event=True,
    ),
    Check(
        "never_back",
        when="always",
        module="chain",
        result="no rollback",
        subject="rollbacks",
        words={
            "finalized": Words("no rollback", "no final block is taken back"),
            "height": Words("no rollback", "the height never falls"),
        },
        about="No node takes back a final block.",
        needs="`finalized`, or else a `height` that the preset declares durable",
        lacks="no node reports 'finalized'",
        damage=Damage("rollback", "a rollback", 3),
        waivable_by=("steps", "nodes", "fact"),
        on_blocks=True,
        allows_gaps=True,
        forbids_event=True,
    ),
    Check(
        "keeps_chain",
        when="always",
        module="chain",
        result="no lost chain",
        subject="durability",
        words={"": Words("no lost chain", "the chain survives a restart of all nodes")},
        about="The chain survives a restart of all nodes.",
        needs="`height`, where `never_back` does not apply",
        damage=Damage("lost_chain", "a lost chain", 1),
        waivable_by=("steps",),
    ),
    Check("prefix_intact", when="explicit", damage=Damage("lost_block", "a lost block", 1)),
    Check(
        "nothing_lost",
        when="always",
        module="service",
        result="no lost write",
        subject="lost writes",
        words={"": Words("no lost write", "every acknowledged write at every node")},
        about="Every node has every acknowledged write.",
        needs="a workload with `find`",
        lacks="no workload has a 'find'",
        implied_by="linearizable",
        damage=Damage("lost_write", "a lost write", 2),
        waivable_by=(),
        uses_workload=True,
    ),
    Check(
        "nothing_twice",
        when="always",
        module="service",
        result="no duplicate write",
        subject="duplicates",
        words={"": Words("no duplicate write", "no write is stored twice")},
        about="No write is stored twice.",
        needs="a `find` that reads blocks or counts duplicates",
        lacks="no workload's 'find' reads blocks or counts",
        damage=Damage("duplicate_write", "a duplicate write", 5),
        waivable_by=(),
        uses_workload=True,
    ),
    Check(
        "no_stale_read",
        when="always",
        module="service",
        result="no stale read",
        subject="stale reads",
        words={"": Words("no stale read", "reads return every acknowledged write")},
        about="Reads return every acknowledged write.",
        needs="a workload with `read`",
        lacks="no workload has a 'read'",
        implied_by="linearizable",
        damage=Damage("stale_read", "a stale read", 6),
        waivable_by=("steps",),
        uses_workload=True,
        allows_gaps=True,
    ),
    Check(
        "linearizable",
        when="always",
        module="service",
        result="linearizable history",
        words={"": Words("linearizable", "a linearizable history")},
        about="The operations on each register are linearizable.",
        needs="a [register workload](linearizability.md)",
        damage=Damage("not_linearizable", "a history that is not linearizable", 4),
        waivable_by=(),
        uses_workload=True,
        allows_gaps=True,
    ),
    Check(
        "nothing_dropped",
        when="always",
        module="execution",
        result="no dropped transaction",
        subject="dropped transactions",
        words={"": Words("no dropped transaction", "a node keeps each transaction that it accepts")},
        about="No node [loses a transaction from its pool](evm.md#dropped-transactions) without a fault.",
        needs="the workload `evm`",
        damage=Damage("dropped_transaction", "a dropped transaction", 7),
        uses_workload=True,
        allows_gaps=True,
    ),
    Check(
        "same_execution",
        when="always",
        module="execution",
        result="same execution",
        subject="execution",
        words={"": Words("same execution", "every node and version executes the contracts alike")},
        about="Every node and version [executes the contracts alike](evm.md#how-execution-is-compared).",
        needs="the workload `evm` with `contracts`",
        damage=Damage("execution_split", "a difference in execution", -1),
        is_self_contained=True,
        waivable_by=(),
        uses_workload=True,
        allows_gaps=True,
    ),
    Check(
        "available",
        when="always",
        module="service",
        result="quorum available",
        subject="availability",
        words=dict.fromkeys(
            ("", "height", "finalized"), Words("quorum available", "a healthy quorum keeps working")
        ),
        about="During a fault, a healthy quorum works within the failover limit.",
        needs="a `quorum` from the network or its preset, and a rising fact or a workload",
        waivable_by=("steps",),
    ),
    Check(
        "proposes",
        when="always",
        module="roles",
        result="validators propose",
        subject="proposals",
        words={"": Words("validators propose", "every former proposer proposes again")},
        about="After each fault, every validator that proposed before [proposes again](roles.md#proposals).",
        needs="blocks that name their `proposer`",
    ),
)
CHECKS = {row.name: row for row in _ROWS}
STANDARD = {row.name: row for row in _ROWS if row.when != "explicit"}
DAMAGE = {row.name: row.damage for row in _ROWS if row.damage}
SELF_CONTAINED = frozenset(row.name for row in _ROWS if row.is_self_contained)


def damage_of(cause: Cause) -> IncidentKind | None:
    """Return the damage that a failure shows. A silent node or a reorganised tip has lost no block."""
    damage = DAMAGE.get(cause.condition)
    if damage is None or (
        damage.kind == "lost_block" and (cause.kind == "unresponsive" or cause.fact == "head")
    ):
        return None
    return damage.kind
