"""Parsing and validation of ``links``, a network's baseline link conditions.

``runner.networks.baseline_links`` converts the items to link rules.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from faults.fault import NodeInfo
from runner.networks.baseline_links import LinksError, baseline_rules
from runner.networks.description import Links
from runner.networks.regions import region_sets
from runner.scenario.parameters import ensure_list
from runner.scenario.parse_context import Context, collect
from runner.scenario.problems import Loc, nearest_or_all
from runner.scenario.pydantic_errors import validate_model

_RUNTIME_FIELDS = ("where", "pick", "by")
"""Target fields that depend on run-time facts or on the seed."""


def read_links(raw: Any, loc: Loc, context: Context) -> tuple[Links, ...]:
    """Return the valid items at ``loc``, and add problems to the context's report."""
    if raw is not None and not isinstance(raw, dict | list):
        context.report.add(
            loc, "'links' must be a list, such as [{between: [X, Y], delay: 40ms}] or [{use: world}]"
        )
        return ()
    links: list[Links] = []
    for index, one in enumerate(ensure_list(raw)):
        where = item_path(raw, index, loc)
        if not isinstance(one, dict):
            context.report.add(
                where, "an item of 'links' must be a mapping, such as {between: [X, Y], delay: 40ms}"
            )
            continue
        item = validate_model(Links, one, where, context.report, what="'links'")
        if item is None:
            continue
        collect(item, one, where, context)
        _sets(one, where, context)
        if item.use is not None and not _use(item.use, where, links, context):
            continue
        links.append(item)
    return tuple(links)


def item_path(raw: Any, index: int, loc: Loc) -> Loc:
    """Return the document path of a ``links`` item. A single item need not be in a list."""
    return (*loc, index) if isinstance(raw, list) else loc


def _sets(raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    between = raw.get("between")
    for index, side in enumerate(between if isinstance(between, list) else ()):
        for key in side if isinstance(side, dict) else ():
            if key in _RUNTIME_FIELDS:
                where = (*loc, "between", index, key)
                context.report.add(
                    where,
                    f"'{key}' is not allowed in 'network.links': select nodes by name, zone, host or label",
                    key=True,
                )


def _use(name: str, loc: Loc, before: Sequence[Links], context: Context) -> bool:
    known = region_sets()
    if name not in known:
        hint = nearest_or_all(name, known)
        context.report.add((*loc, "use"), f"there is no region set '{name}'{hint}")
        return False
    if any(item.use for item in before):
        context.report.add(
            (*loc, "use"), "a network can use only one region set, because their delays would add up"
        )
        return False
    return True


def check_links(
    links: Sequence[Links], raw: Any, nodes: Sequence[NodeInfo], loc: Loc, context: Context
) -> None:
    """Check the items against the nodes: report empty sets and zones missing from a region set."""
    if len(links) != len(ensure_list(raw)) or context.report.found_within(loc):
        return
    try:
        baseline_rules(links, nodes)
    except LinksError as error:
        where = item_path(raw, error.index, loc)
        where = (*where, "use" if links[error.index].use else "between")
        if not context.report.found_at(where):
            context.report.add(where, str(error))
