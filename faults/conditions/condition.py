"""The condition interface and the registry of condition kinds.

A condition is an immutable value, which is falsy if it has no effect. ``|`` combines two conditions on one
node or link, in any order. ``describe`` and ``read`` serialise it for the journal and the agents. Defining a
class registers it; a duplicate key is an error at start-up.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from types import MappingProxyType
from typing import Any, ClassVar, Self

from faults.registry import import_all

_kinds: dict[str, type[Condition]] = {}

KEY_ORDER = ("status", "cuts", "links", "clocks", "limits", "dns", "versions")
"""The key order in journals, which must stay byte-identical. Other kinds follow alphabetically."""


class Condition:
    """Base of all conditions. Subclasses are declared as ``class Limits(OnNodes, key="limits")``."""

    key: ClassVar[str] = ""
    """The key of this kind's section in a state (see *state* in the agent protocol)."""

    def __init_subclass__(cls, key: str = "", **rest: Any) -> None:
        """Register a subclass that declares a ``key``. Raises TypeError if another module has taken it."""
        super().__init_subclass__(**rest)
        if key:
            if key in _kinds and _kinds[key].__module__ != cls.__module__:
                raise TypeError(
                    f"two conditions are called {key!r}: {_kinds[key].__module__} and {cls.__module__}"
                )
            cls.key = key
            _kinds[key] = cls

    def __or__(self, other: Self) -> Self:
        """Combine two simultaneous conditions."""
        raise NotImplementedError

    def __bool__(self) -> bool:
        """Return whether the condition has any effect."""
        return bool(self.describe())

    def describe(self) -> Any:
        """Serialise the condition. The result is empty if it has no effect."""
        raise NotImplementedError

    @classmethod
    def read(cls, data: Any) -> Self:
        """Rebuild the condition from its serialised form (see ``describe``)."""
        raise NotImplementedError


class OnNodes(Condition):
    """A condition of individual nodes, serialised as ``{node: describe()}``."""

    words: ClassVar[str]
    """The label for affected nodes in a plan, as in ``3 with a wrong clock``."""

    def called(self) -> str:
        """Return the label for a plan: ``words`` by default, or an empty string to omit it."""
        return self.words

    @classmethod
    def moved(cls, data: Any, move: Callable[[float], float]) -> Any:
        """Convert any timestamps in a serialised condition to another clock."""
        return data


class OnLinks(Condition):
    """A condition of directed links.

    It is serialised as ``{"blocks": [[names]], PAIRS: [[i, j, describe()]]}``.
    """

    pairs: ClassVar[str] = "cut"
    """The name of the list of pairs in the state."""
    once: ClassVar[bool] = True
    """Whether applying the same rule twice is idempotent."""

    @classmethod
    def between(cls, state: Mapping[str, Any], source: str, target: str) -> Self | None:
        """Return a link's condition of this kind from the output of ``NetworkModel.describe``."""
        links = state.get(cls.key) or {"blocks": [], cls.pairs: []}
        # ``blocks`` are groups of nodes. Each entry gives the condition from group i to group j.
        for i, j, *fields in links[cls.pairs]:
            if source != target and source in links["blocks"][i] and target in links["blocks"][j]:
                return cls.read(*fields)
        return None


@cache
def kinds() -> Mapping[str, type[Condition]]:
    """Import this package's modules and return all condition kinds by key."""
    import_all("faults.conditions")
    order = {key: position for position, key in enumerate(KEY_ORDER)}
    # The keys in ``KEY_ORDER`` come first, and the others follow alphabetically.
    sorted_keys = sorted(_kinds, key=lambda key: (order.get(key, len(KEY_ORDER)), key))
    return MappingProxyType({key: _kinds[key] for key in sorted_keys})


@cache
def node_condition_kinds() -> Mapping[str, type[OnNodes]]:
    """Return the kinds of node conditions."""
    return {key: kind for key, kind in kinds().items() if issubclass(kind, OnNodes)}


@cache
def link_condition_kinds() -> Mapping[str, type[OnLinks]]:
    """Return the kinds of link conditions."""
    return {key: kind for key, kind in kinds().items() if issubclass(kind, OnLinks)}
