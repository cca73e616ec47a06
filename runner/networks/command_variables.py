"""Variables in node commands: ``$name $address $index $offset $zone $stake $data $run``.

Commands can also use ``$port_NAME``, values stored by ``save``, a group's ``lists``, and another node's
variables, such as ``$boot.id``. ``$$`` is a literal dollar sign. The module is pure.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Mapping, Sequence

from faults.fault import NodeInfo
from faults.fields import Targets
from runner.networks.description import Group

_REFERENCE = re.compile(r"\$(?:\$|([a-z][a-z0-9_-]*)(?:\.([a-z][a-z0-9_]*))?)")


class UnknownVariable(ValueError):
    """A command uses an undefined variable; the message names it and suggests the closest match."""


def node_variables(
    node: NodeInfo, *, run: str, data: str, ports: Mapping[str, int], saved: Mapping[str, str]
) -> dict[str, str]:
    """Return a node's variables: its attributes, its ports and the values stored by ``save``."""
    own = {
        "name": node.name,
        "address": node.address,
        "index": str(node.index),
        "offset": str(node.index - 1),
        "zone": node.zone,
        "stake": f"{node.stake:g}",
        "data": data,
        "run": run,
    }
    return {**own, **{f"port_{k}": str(v) for k, v in ports.items()}, **saved}


def substitute(text: str, values: Mapping[str, str], others: Mapping[str, Mapping[str, str]]) -> str:
    """Expand the variables in ``text``. Raises UnknownVariable.

    ``others`` maps every node to its variables.
    """

    def put(match: re.Match[str]) -> str:
        name, part = match[1], match[2]
        if name is None:
            return "$"
        if part is not None and name in others:
            if part in others[name]:
                return others[name][part]
            raise UnknownVariable(f"unknown variable '${name}.{part}'{_suggestion(part, others[name])}")
        if name in values:
            return values[name] + (f".{part}" if part is not None else "")
        raise UnknownVariable(f"unknown variable '${name}'{_suggestion(name, [*values, *others])}")

    return _REFERENCE.sub(put, text)


def substitute_all(
    words: Sequence[str], values: Mapping[str, str], others: Mapping[str, Mapping[str, str]]
) -> list[str]:
    """Expand the variables in each argument. Raises UnknownVariable."""
    return [substitute(word, values, others) for word in words]


def expand_lists(
    group: Group, everyone: Mapping[str, Mapping[str, str]], choose: Callable[[Targets], Sequence[str]]
) -> dict[str, str]:
    """Expand the group's ``lists`` into comma-separated strings, one item per selected node.

    ``choose`` resolves target fields to node names.
    """
    return {
        name: ",".join(substitute(one.each, everyone[n], everyone) for n in choose(one))
        for name, one in group.lists.items()
    }


def expand_neighbours(
    each: str, neighbours: Mapping[str, Sequence[str]], everyone: Mapping[str, Mapping[str, str]]
) -> dict[str, str]:
    """Return every node's ``$neighbours``: the template ``each`` for each neighbour, comma-separated."""
    items = {name: substitute(each, everyone[name], everyone) for name in neighbours}
    return {name: ",".join(items[peer] for peer in neighbours.get(name, ())) for name in everyone}


def _suggestion(word: str, known: Sequence[str] | Mapping[str, str]) -> str:
    hit = difflib.get_close_matches(word, list(known), 1, 0.6)
    return f"; did you mean '${hit[0]}'?" if hit else ""
