"""The history of one layer's nodes, so that their blocks and intervals never meet those of another layer."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.reorgs import Reorgs
from runner.evidence.observed.sample_changes import Change

_OWN = frozenset(
    {
        *(
            "_tracked_facts",
            "_columns",
            "texts",
            "_before_wipe",
            "_until",
            "_highest",
            "lost_heights",
            "_pairs",
            "_stray_heads",
            "decreases",
            "by_layer",
        ),
        *("ledgers", "confirmations", "interval_estimators", "rates", "graph_baselines"),
    }
)
"""The attributes that hold reported values, or what is learned from them."""


class LayerHistory(FactHistory):
    """The values that ``nodes`` reported. Everything else, such as downtime, is the full history's."""

    def __init__(self, full_history: FactHistory, layer: str, nodes: Collection[str]) -> None:
        """Create an empty history for the ``nodes`` of one layer, such as the execution clients.

        It stores only the values that those nodes report (the attributes in ``_OWN``). All other attributes
        are read from ``full_history``.
        """
        super().__init__(full_history._tracked_facts)
        # The base class has also created the shared attributes. Delete them, because Python calls
        # ``__getattr__``, which forwards to the full history, only for missing attributes.
        for name in vars(self).keys() - _OWN:
            delattr(self, name)
        self._full_history = full_history
        self._nodes = nodes
        self.prefix = f"{layer}:"
        self.reorgs = Reorgs(full_history.restarts, full_history.placement)
        self.late_intervals = self._layer_facts(full_history.late_intervals)
        self.possible_gaps_s = self._layer_facts(full_history.possible_gaps_s)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._full_history, name)

    def whole(self) -> FactHistory:
        """Return the history of all layers' nodes."""
        return self._full_history

    def _layer_facts[Value](self, by_fact: Mapping[str, Value]) -> dict[str, Value]:
        """Return the entries of this layer, without the layer's prefix in their keys."""
        return {key.removeprefix(self.prefix): v for key, v in by_fact.items() if key.startswith(self.prefix)}

    def record(self, t: float, changes: Sequence[Change], *, sampled: bool = True) -> None:
        """Record the changes at the layer's nodes."""
        own_changes = [(node, facts, points) for node, facts, points in changes if node in self._nodes]
        super().record(t, own_changes, sampled=sampled)

    def confirm(self, t: float, node: str, confirmed: Mapping[str, Sequence[Sequence[Any]]]) -> None:
        """Record the blocks that were read again, if the node belongs to the layer."""
        if node in self._nodes:
            super().confirm(t, node, confirmed)
