"""One row for each predicate and counted fact: a condition, and a defect that breaks it. No product code."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from tests.truth.expectations import PROBE

REFUSED = "The scenario language refuses it."


@dataclass(frozen=True, eq=False)
class Row:
    """A condition that every healthy network of the matrix meets."""

    checks: str
    """The predicate, or the fact of a comparison."""
    topic: str
    """Selects the queries and the workload."""
    duty: str
    defect: str
    fields: Mapping[str, Any] = field(default_factory=dict)
    form: Literal["instant", "delayed", "event", "witness"] = "instant"
    """When a defect shows: at once, after a while, as an event that stands, or as a missing witness."""
    label: str = ""
    negated: bool = False
    targets: bool = True
    """Whether the condition takes target fields."""
    needs_baseline: bool = False
    """Whether a node must have run before the fault."""
    intolerable: bool = False
    """Whether the manual says that ``tolerate`` never excuses the defect."""
    calm: str = ""
    """A behaviour of all nodes that the condition requires."""
    grace: str = ""
    """The ``within`` of ``during``."""
    except_in: Mapping[str, str] = field(default_factory=dict)
    """Situation or window → why the row has no cell there."""

    @property
    def name(self) -> str:
        return self.label or self.checks

    def condition(self, targets: Mapping[str, Any]) -> Any:
        fields = {**self.fields, **targets}
        condition = fields if "is" in fields else {self.checks: fields}
        return {"not": condition} if self.negated else condition


def _bound(comparison: str, topic: str, duty: str, defect: str, **more: Any) -> Row:
    return Row(comparison.split()[0], topic, duty, defect, {"is": comparison}, **more)


def _load(checks: str, topic: str, duty: str, defect: str, fields: Any = (), **more: Any) -> Row:
    return Row(checks, topic, duty, defect, dict(fields), targets=False, **more)


_HEIGHT, _FINAL = {"fact": "height"}, {"fact": "finalized"}
_SAFETY: dict[str, Any] = {"form": "event", "intolerable": True}
_DELAYED: dict[str, Any] = {"form": "delayed"}
_EACH = {"each": True, "percentile": 75}
_NO_FAULT_YET = {"before": "It compares with the time before a fault, or before its window."}
_NO_WORKLOAD = {"before": "A workload's steady state has its own tests."}
_AT_THE_END = {"before": REFUSED}

_UNPAIRED = dict.fromkeys(
    ("not yet started", "joining"), "'waits' applies to a group, so no single participant can join late."
)
_NO_PARTITION = dict.fromkeys(("peer port cut", "total loss"), "The fault is no partition of the model.")

ROWS = (
    Row("up", "facts", "respond", "silent"),
    Row("up", "facts", "be_present", "silent", {"of": "nodes"}, label="up, selected"),
    _bound("synced", "facts", "respond", "unsynced", label="reported fact"),
    Row("agree", "facts", "respond", "wrong_root", {"fact": "root"}, label="agree on a value"),
    Row("unchanged", "facts", "stay_safe", "wrong_root", {"fact": "root"}, form="event", needs_baseline=True),
    Row("no_crash", "facts", "survive", "crash", **_SAFETY),
    _bound("restarts <= 1", "facts", "respond", "bounce", form="event", except_in=_NO_FAULT_YET),
    Row("log", "log", "stay_quiet", "panic", {"text": "panic"}, form="event", negated=True),
    Row("propagates", "log", "receive", "deaf", {"match": r"received (\w+)", "latency": "1s"}, **_DELAYED),
    Row("probe", "log", "work", "api_down", PROBE, targets=False, **_DELAYED),
    Row("connected", "graph", "connect", "no_peers"),
    Row("isolated", "graph", "connect", "no_peers", {"share": "none"}),
    Row(
        "degree_recovers",
        "graph",
        "connect",
        "no_peers",
        {"to": "50%"},
        needs_baseline=True,
        except_in=_NO_FAULT_YET,
    ),
    Row("matches_model", "graph", "mesh", "no_peers", {"graph": "overlay"}, except_in=_NO_PARTITION),
    Row("no_cut_vertex", "graph", "mesh", "eclipse"),
    Row("eclipsed", "graph", "mesh", "eclipse", {"peers": "n1", "share": "none"}),
    _bound("degree >= 2", "graph", "connect", "no_peers"),
    _bound("peers >= 2", "graph", "connect", "no_peers"),
    Row("components", "graph", "connect", "no_peers", {"is": "components == 1", "graph": "overlay"}),
    _bound("diameter <= 1", "graph", "mesh", "eclipse"),
    _bound("edge_connectivity >= 2", "graph", "mesh", "eclipse"),
    Row("agree", "chain", "keep_up", "stuck", {"fact": "head"}, label="agree on blocks", **_DELAYED),
    Row("progress", "chain", "advance", "stuck", _HEIGHT, **_DELAYED),
    Row(
        "progress",
        "chain",
        "keep_up",
        "stuck",
        _HEIGHT | {"gain": 2},
        "witness",
        "progress with gain",
        needs_baseline=True,
        except_in=_NO_FAULT_YET,
    ),
    Row(
        "stalled",
        "chain",
        "advance",
        "stuck",
        _HEIGHT | {"share": "any"},
        "delayed",
        "not stalled",
        negated=True,
    ),
    Row("stalled", "chain", "rest", "rise", _HEIGHT | {"interval": "1s"}, "event", calm="halt"),
    _bound("lag <= 2", "chain", "keep_up", "stuck", **_DELAYED),
    _bound("finality_age < 3s", "chain", "keep_up", "stuck", **_DELAYED),
    Row("fresh_final", "chain", "keep_up", "stuck", form="witness", except_in=_NO_FAULT_YET),
    _bound(
        "finality_lag <= before + 3",
        "chain",
        "stay_put",
        "late_finality",
        needs_baseline=True,
        except_in={"before": REFUSED},
    ),
    _bound("height >= 30", "chain", "stay_put", "rollback"),
    Row("never_back", "chain", "stay_high", "rollback", _FINAL, **_SAFETY),
    Row("no_conflict", "chain", "stay_safe", "fork", _FINAL, **_SAFETY),
    Row(
        "prefix_intact",
        "chain",
        "stay_safe",
        "rewrite",
        needs_baseline=True,
        except_in=_NO_FAULT_YET,
        **_SAFETY,
    ),
    _bound("reorg_depth <= 2", "chain", "stay_put", "reorg", **_SAFETY),
    _bound("fork_depth <= 2", "chain", "stay_put", "fork", form="event"),
    _load(
        "available", "chain", "work", "halt", _HEIGHT | {"within": "4s"}, label="available chain", **_DELAYED
    ),
    Row("missed_slots", "slots", "keep_up", "stuck", {"at_most": 2, "over": "4s"}, **_DELAYED),
    Row("proposed", "slots", "keep_up", "mute", form="witness", grace="6s", except_in=_NO_FAULT_YET),
    Row("layers_agree", "layers", "follow", "detached", except_in=_UNPAIRED, **_DELAYED),
    _load(
        "available",
        "requests",
        "work",
        "refusing",
        {"within": "4s"},
        label="available store",
        except_in=_NO_WORKLOAD,
        **_DELAYED,
    ),
    Row("serves", "requests", "serve", "refusing", except_in=_NO_WORKLOAD, **_DELAYED),
    Row(
        "serves",
        "requests",
        "serve",
        "refusing",
        _EACH,
        label="serves, each",
        except_in=_NO_WORKLOAD,
        **_DELAYED,
    ),
    _load("no_stale_read", "reads", "stay_safe", "stale", form="event", except_in=_NO_WORKLOAD),
    _load("nothing_lost", "store", "keep_data", "loss", form="event", except_in=_AT_THE_END),
    _load("nothing_twice", "ledger", "work", "duplicated", form="event", except_in=_AT_THE_END),
    _load("included", "ledger", "work", "delayed", {"latency": "4s"}, form="event", except_in=_AT_THE_END),
    _load("linearizable", "register", "stay_safe", "stale", form="event", except_in=_AT_THE_END),
)
BY_NAME = {row.name: row for row in ROWS}
