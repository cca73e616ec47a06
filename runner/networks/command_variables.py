"""Variables in node commands: ``$name $address $index $offset $zone $stake $data $run``.

Commands can also use ``$port_NAME``, values stored by ``save``, a group's ``lists``, and another node's
variables, such as ``$boot.id``. A client has ``$participant``, and its partners' variables, such as
``$el.address``. ``$(…)`` is arithmetic, and ``$$`` is a literal dollar sign. The module is pure.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence

from faults.fault import ChoiceError, NodeInfo
from faults.fields import Targets, participant_name
from runner.networks import arithmetic
from runner.networks.description import NAME_END, Group, NodeList

_REFERENCE = re.compile(r"\$(?:\$|\{\}|([a-z][a-z0-9_-]*)(?:\.([a-z][a-z0-9_]*))?)|" + arithmetic.EXPRESSION)
_SELECTOR_FIELDS = ("of", "but", "zone", "participant")


class UnknownVariable(ValueError):
    """A command uses an undefined variable; the message names it and suggests the closest match."""


def node_variables(
    node: NodeInfo, *, run: str, data: str, ports: Mapping[str, int], saved: Mapping[str, str]
) -> dict[str, str]:
    """Return a node's variables: its attributes, its ports and the values stored by ``save``.

    The key ``GROUP.`` holds the name of the node's partner in that group.
    """
    variables = {
        "name": node.name,
        "address": node.address,
        "index": str(node.index),
        "offset": str(node.index - 1),
        "zone": node.zone,
        "stake": f"{node.stake:g}",
        "data": data,
        "run": run,
    }
    if node.participant:
        variables |= {
            "participant": node.participant,
            **{f"{group}.": name for group, name in node.partners.items()},
        }
    return {**variables, **{f"port_{port_name}": str(port) for port_name, port in ports.items()}, **saved}


def substitute(text: str, values: Mapping[str, str], others: Mapping[str, Mapping[str, str]]) -> str:
    """Expand the variables in ``text``. Raises UnknownVariable.

    ``values`` holds the variables of the node that the text is for. ``others`` maps every node to its own.
    """

    def expand_reference(match: re.Match[str]) -> str:
        """Return the text for one ``$name``, ``$name.attribute``, ``$(…)`` or ``$$``."""
        name, attribute = match[1], match[2]
        if match["arithmetic"] is not None:
            return _compute(match["arithmetic"], values, others)
        if name is None:
            return "" if match[0] == NAME_END else "$"
        # ``$GROUP.attribute`` refers to the node's partner in that group, whose name has the key ``GROUP.``.
        if attribute is not None and values.get(f"{name}.") in others:
            partner = others[values[f"{name}."]]
            if attribute in partner:
                return partner[attribute]
            if name not in values:  # otherwise the group's name is also a variable, which is tried below
                raise _unknown_attribute(name, attribute, partner)
        # ``$NODE.attribute`` refers to another node.
        if attribute is not None and name in others:
            if attribute in others[name]:
                return others[name][attribute]
            raise _unknown_attribute(name, attribute, others[name])
        # Otherwise, ``.attribute`` is ordinary text after the variable, as in ``$name.log``.
        if name in values:
            return values[name] + (f".{attribute}" if attribute is not None else "")
        raise UnknownVariable(f"unknown variable '${name}'{_suggestion(name, [*values, *others])}")

    return _REFERENCE.sub(expand_reference, text)


def _unknown_attribute(name: str, attribute: str, variables: Mapping[str, str]) -> UnknownVariable:
    """Build the error for ``$name.attribute``, where ``variables`` are those of the node referred to."""
    return UnknownVariable(f"unknown variable '${name}.{attribute}'{_suggestion(attribute, variables)}")


def _compute(text: str, values: Mapping[str, str], others: Mapping[str, Mapping[str, str]]) -> str:
    """Expand ``$(text)``. Anything but arithmetic over the node's variables is left for a shell."""
    tree = arithmetic.parse(text)
    if tree is None or not all(name in values for name in arithmetic.variables(tree)):
        return f"$({substitute(text, values, others)})"
    try:
        return str(arithmetic.evaluate(tree, values))
    except ValueError as error:
        raise UnknownVariable(f"cannot compute '$({text})': {error}") from None


def substitute_all(
    words: Sequence[str], values: Mapping[str, str], others: Mapping[str, Mapping[str, str]]
) -> list[str]:
    """Expand the variables in each argument. Raises UnknownVariable."""
    return [substitute(argument, values, others) for argument in words]


def expand_lists(
    group: Group, everyone: Mapping[str, Mapping[str, str]], choose: Callable[[Targets], Sequence[str]]
) -> dict[str, str]:
    """Expand the group's ``lists`` into comma-separated strings, one item per selected node.

    ``choose`` resolves target fields to node names. Lists that differ by node are left to ``NodeLists``.

    ``everyone`` maps every node to its variables.
    """
    return {
        name: ",".join(substitute(node_list.each, everyone[node], everyone) for node in choose(node_list))
        for name, node_list in group.lists.items()
        if not differs_by_node(node_list)
    }


def differs_by_node(one: NodeList) -> bool:
    """Return whether the selector of the list ``one`` uses variables of the node that receives the list."""
    return any("$" in argument for key in _SELECTOR_FIELDS for argument in getattr(one, key) or ())


def listed_nodes(
    one: NodeList,
    node: str,
    all_nodes: Mapping[str, Mapping[str, str]],
    choose: Callable[[Targets], Sequence[str]],
) -> Sequence[str]:
    """Return the nodes that belong in one of a group's ``lists`` (``one``), as seen from ``node``.

    The list's selector may contain variables, which get the values of ``node``. For example, ``but: $name``
    excludes the node itself. ``all_nodes`` maps every node to its variables, and ``choose`` resolves a
    selector to node names.

    Selecting no node raises ChoiceError, unless ``but`` has excluded them all. Raises UnknownVariable too.
    """
    fields: dict[str, tuple[str, ...]] = {}  # the selector's fields, with their variables expanded
    for key in _SELECTOR_FIELDS:
        words = getattr(one, key)
        if words:
            fields[key] = tuple(substitute_all(words, all_nodes[node], all_nodes))
    if "participant" in fields:
        fields["participant"] = tuple(map(participant_name, fields["participant"]))
    selector = one.model_copy(update=fields)
    try:
        return choose(selector)
    except ChoiceError:
        # An empty selection is no error if ``but`` excludes every node that would otherwise be selected.
        if selector.but:
            candidates = set(choose(selector.model_copy(update={"but": None})))
            excluded = set(choose(Targets(of=selector.but)))
            if candidates <= excluded:
                return ()
        raise


class NodeLists(Mapping[str, str]):
    """The lists that differ by node, for one node. They are expanded on use, because each takes O(nodes)."""

    def __init__(
        self,
        group: Group,
        node: str,
        all_nodes: Mapping[str, Mapping[str, str]],
        choose: Callable[[Targets], Sequence[str]],
    ) -> None:
        """Keep those of the group's lists that differ by node, to expand them for ``node``.

        ``all_nodes`` maps every node to its variables, and ``choose`` resolves a selector to node names.
        """
        self._lists = {
            name: node_list for name, node_list in group.lists.items() if differs_by_node(node_list)
        }
        self._node, self._all_nodes, self._choose = node, all_nodes, choose

    def __getitem__(self, name: str) -> str:
        node_list, all_nodes = self._lists[name], self._all_nodes
        try:
            nodes = listed_nodes(node_list, self._node, all_nodes, self._choose)
        except ChoiceError as error:
            raise UnknownVariable(f"list '${name}' of {self._node}: {error}") from None
        return ",".join(substitute(node_list.each, all_nodes[node], all_nodes) for node in nodes)

    def __contains__(self, name: object) -> bool:
        return name in self._lists

    def __iter__(self) -> Iterator[str]:
        return iter(self._lists)

    def __len__(self) -> int:
        return len(self._lists)


def expand_neighbours(
    each: str, neighbours: Mapping[str, Sequence[str]], everyone: Mapping[str, Mapping[str, str]]
) -> dict[str, str]:
    """Return every node's ``$neighbours``: the template ``each`` for each neighbour, comma-separated.

    ``everyone`` maps every node to its variables.
    """
    items = {name: substitute(each, everyone[name], everyone) for name in neighbours}
    return {name: ",".join(items[peer] for peer in neighbours.get(name, ())) for name in everyone}


def _suggestion(word: str, variable_names: Sequence[str] | Mapping[str, str]) -> str:
    """Return a "did you mean" suffix with the closest variable name, or an empty string."""
    # A key that ends in a dot names a partner node, and is not a variable.
    candidates = [name for name in variable_names if not name.endswith(".")]
    matches = difflib.get_close_matches(word, candidates, n=1, cutoff=0.6)
    return f"; did you mean '${matches[0]}'?" if matches else ""
