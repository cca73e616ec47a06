"""Static checks of the variables that depend on the node: selectors of ``lists``, partners and arithmetic."""

from __future__ import annotations

import os
import random
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from faults.fault import ChoiceError, Pool, Undecided
from faults.fields import format_value
from faults.select import select
from runner.networks import arithmetic, topology
from runner.networks.base import describe_nodes
from runner.networks.command_variables import (
    UnknownVariable,
    differs_by_node,
    listed_nodes,
    node_variables,
    substitute,
)
from runner.networks.snapshots import snapshots_of
from runner.scenario.document.overrides import read_file
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Group, Network
from runner.scenario.networks.groups import ParsedGroup
from runner.scenario.problems import Loc, UnknownName, unknown_name

_DECLARATIONS = (
    "network.participants*",
    "network.nodes.group",
    "network.nodes.count",
    "network.nodes.ports*",
)
_TOKEN = re.compile(
    rf"\$\$|{arithmetic.EXPRESSION}|\$(?P<name>[a-z][a-z0-9_-]*)(?:\.(?P<part>[a-z][a-z0-9_]*))?"
)


def check_node_variables(network: Network, groups: Sequence[ParsedGroup], context: Context) -> None:
    """Report the variables in a group's settings that cannot be computed for one of its nodes.

    A setting is written once per group, but its variables differ by node. For example, ``$cl.address`` is
    undefined for a node without a partner in the group ``cl``. Arithmetic and ``lists`` are checked too. Each
    setting is reported only for the first node at which it fails.
    """
    # Selectors choose from this pool of nodes. The fixed seed makes the check repeatable.
    pool = Pool(describe_nodes(network), random.Random(0))
    all_nodes = _variables_by_node(network, pool)
    for parsed, group in zip(groups, network.groups, strict=True):
        for key, text in _texts_with_variables(group):
            for name in group.members:
                problem = _variable_problem(text, group, all_nodes[name], all_nodes, pool)
                if problem:
                    context.report.add((*parsed.loc, *key), problem, depends_on=_DECLARATIONS)
                    break
        for key, problem in _list_problems(group, all_nodes, pool):
            context.report.add(
                (*parsed.loc, *key),
                problem,
                key=True,
                depends_on=(*_DECLARATIONS, f"network.nodes.lists.{key[-1]}.*"),
            )


def _variables_by_node(network: Network, pool: Pool) -> Mapping[str, Mapping[str, str]]:
    """Return the variables of each node in the pool, as far as they are known before the run."""
    group_by_node = {name: group for group in network.groups for name in group.members}
    # Values that exist only at run time get placeholders. Saved values may be used in arithmetic.
    saved_placeholders = {step.save: "1" for step in network.setup if step.save}
    all_nodes = {
        node.name: node_variables(
            node, run="", data="", ports=group_by_node[node.name].ports, saved=saved_placeholders
        )
        for node in pool.nodes
    }
    # The names of the group's lists and of the topology's neighbours are variables too.
    topology_variables = [topology.VARIABLE] if network.topology else []
    for name, values in all_nodes.items():
        values |= dict.fromkeys([*group_by_node[name].lists, *topology_variables], "")
    return all_nodes


def check_templates(network: Network, groups: Sequence[ParsedGroup], context: Context) -> None:
    """Report the template files that a group's ``files`` setting names, but that do not exist, or that name
    a node that does not.

    A template's path may contain variables, so it is checked for each node. Only the first missing file of
    each entry is reported. Nothing is checked if the scenario already has problems. With set-up steps, which
    may create templates, none counts as missing.
    """
    if context.report.found or not any(group.files for group in network.groups):
        return
    all_nodes = {
        node.name: node_variables(node, run="", data="", ports={}, saved={})
        for node in describe_nodes(network)
    }
    for values in all_nodes.values():
        # These folders exist only at run time. A path that uses them raises UnknownVariable below.
        del values["run"], values["data"]
    known = {*all_nodes, *(step.save or "" for step in network.setup)}
    known.update(name for group in network.groups for name in (group.name, *group.lists))
    for parsed, group in zip(groups, network.groups, strict=True):
        for name, source in group.files.items():
            with suppress(UnknownVariable):  # the path is known only during the run
                paths = dict.fromkeys(
                    substitute(source, all_nodes[node], all_nodes) for node in group.members
                )
                problems = (_template_problem(path, network, known, context) for path in paths)
                if problem := next(filter(None, problems), ""):
                    context.report.add((*parsed.loc, "files", name), problem)


def _template_problem(path: str, network: Network, known: Collection[str], context: Context) -> str:
    """Return what is wrong with a template, or "". ``known`` has the names that it can use."""
    file = context.folder / path
    if not (network.setup or os.path.exists(file)):
        return f"there is no template {format_value(path)}: give the path of a file, not its content"
    content = read_file(file, path, problems=[]) if os.path.isfile(file) else None
    first_nodes = {re.sub(r"\d+$", "1", node) for group in network.groups for node in group.members[:1]}
    for match in _TOKEN.finditer((content or b"").decode(errors="replace")):
        if (
            match["part"]
            and match["name"] not in known
            and re.sub(r"\d+$", "1", match["name"]) in first_nodes
        ):
            return (
                f"the template {format_value(path)} uses '{match[0]}', but there is no node {match['name']}"
            )
    return ""


def check_snapshots(network: Network, groups: Sequence[ParsedGroup], context: Context) -> None:
    """Report the first ``snapshot`` of each group that is no folder."""
    if context.report.found:
        return
    for parsed, group in zip(groups, network.groups, strict=True):
        only_this = tuple(one if one is group else replace(one, snapshot=None) for one in network.groups)
        try:
            folders = snapshots_of(replace(network, groups=only_this), context.folder).values()
        except UnknownVariable as error:
            context.report.add((*parsed.loc, "snapshot"), str(error))
            continue
        if missing := next((folder for folder in folders if not os.path.isdir(folder)), None):
            text = f"there is no folder {missing}: name a stopped node's data folder, and unpack an archive"
            context.report.add((*parsed.loc, "snapshot"), text)


def _texts_with_variables(group: Group) -> Iterator[tuple[Loc, str]]:
    """Yield each ``run`` argument and ``env`` value that contains a ``$``, with its path in the group."""
    yield from ((("run", index), argument) for index, argument in enumerate(group.run) if "$" in argument)
    yield from ((("env", name), text) for name, text in group.env.items() if "$" in text)


def _variable_problem(
    text: str, group: Group, values: Mapping[str, str], all_nodes: Mapping[str, Mapping[str, str]], pool: Pool
) -> str | UnknownName | None:
    """Return why a variable in ``text`` cannot be computed for one node, or None if all can.

    Three kinds are checked: arithmetic, ``$participant``, and ``$GROUP.VARIABLE``. The last reads a variable
    of the node's partner, which is the node in GROUP that belongs to the same participant.

    ``values`` has the node's own variables, and ``all_nodes`` those of every node.
    """
    partner_groups = pool.participants.layers
    for match in _TOKEN.finditer(text):
        tree = arithmetic.parse(match["arithmetic"] or "")
        name = match["name"]  # of ``$name`` or ``$name.part``
        if tree is not None:
            try:
                arithmetic.evaluate(tree, values)
            except (ValueError, KeyError) as error:
                reason = f"it has no numeric variable {error}" if isinstance(error, KeyError) else error
                return f"cannot compute '{match[0]}' for {values['name']}: {reason}"
        elif name in values or name in pool.participants.nodes:  # a known variable, or a node's name
            continue
        elif name in partner_groups and (problem := _partner_problem(match, values, all_nodes)):
            return problem
        elif name == "participant" and pool.participants.declared:
            return f"{values['name']} belongs to no participant: add '{group.name}' to 'participants'"
    return None


def _partner_problem(
    match: re.Match[str], values: Mapping[str, str], all_nodes: Mapping[str, Mapping[str, str]]
) -> str | UnknownName | None:
    """Return why a matched ``$GROUP.VARIABLE`` is undefined for the node with these ``values``, or None.

    It is a variable of the node's partner: the node in GROUP that belongs to the same participant.
    """
    group_name, variable = match["name"], match["part"]
    if not variable:
        return f"'${group_name}' is a group: name a variable of the partner, such as ${group_name}.address"
    # A node's variables name its partners under keys that end with a dot, as in {"cl.": "cl1"}.
    partner_key = f"{group_name}."
    if partner_key not in values:
        return f"{values['name']} has no single partner in '{group_name}': use 'lists', or a node's name"
    partner_values = all_nodes[values[partner_key]]
    if variable not in partner_values:
        available = [f"${group_name}.{key}" for key in partner_values if not key.endswith(".")]
        return unknown_name(f"unknown variable '{match[0]}'", match[0], available)
    return None


def _list_problems(
    group: Group, all_nodes: Mapping[str, Mapping[str, str]], pool: Pool
) -> Iterator[tuple[Loc, str]]:
    """Yield, for each node-dependent list, the first node for which it cannot be built."""
    choose = partial(select, pool=pool)
    for key, node_list in group.lists.items():
        if not differs_by_node(node_list):
            continue
        for name in group.members:
            try:
                listed_nodes(node_list, name, all_nodes, choose)
            except (ChoiceError, UnknownVariable) as error:
                yield ("lists", key), f"list '{key}' of {name}: {error}"
                break
            except Undecided:  # only a run can resolve the selector
                break
