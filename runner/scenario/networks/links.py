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
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.problems import Loc, unknown_name

_RUNTIME_FIELDS = ("where", "pick", "by")
"""Target fields that depend on run-time facts or on the seed."""


def read_links(raw: Any, loc: Loc, context: Context) -> tuple[Links, ...]:
    """Return the valid items at ``loc``, and add problems to the context's report.

    ``raw`` is the value of ``network.links``: baseline link conditions, each between two sets of nodes or
    from a region set (``use``).
    """
    if raw is not None and not isinstance(raw, dict | list):
        context.report.add(
            loc, "'links' must be a list, such as [{between: [X, Y], delay: 40ms}] or [{use: world}]"
        )
        return ()
    links: list[Links] = []
    for index, raw_item in enumerate(ensure_list(raw)):
        item_loc = item_path(raw, index, loc)
        if not isinstance(raw_item, dict):
            context.report.add(
                item_loc, "an item of 'links' must be a mapping, such as {between: [X, Y], delay: 40ms}"
            )
            continue
        item = validate_model(Links, raw_item, item_loc, context.report, what="'links'")
        if item is None:
            continue
        collect(item, raw_item, item_loc, context)
        _check_static_selectors(raw_item, item_loc, context)
        if item.use is not None and not _check_region_set(item.use, item_loc, links, context):
            continue
        links.append(item)
    return tuple(links)


def item_path(raw: Any, index: int, loc: Loc) -> Loc:
    """Return the document path of a ``links`` item. A single item need not be in a list."""
    return (*loc, index) if isinstance(raw, list) else loc


def _check_static_selectors(raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Report selectors in ``between`` that depend on facts or on the seed."""
    between = raw.get("between")
    if not isinstance(between, list):
        return
    for index, side in enumerate(between):
        if not isinstance(side, dict):
            continue
        for key in side:
            if key in _RUNTIME_FIELDS:
                key_loc = (*loc, "between", index, key)
                context.report.add(
                    key_loc,
                    f"'{key}' is not allowed in 'network.links': select nodes by name, zone, host or label",
                    key=True,
                )


def _check_region_set(name: str, loc: Loc, earlier_links: Sequence[Links], context: Context) -> bool:
    """Return whether the region set exists and is the network's first; otherwise report why not."""
    known_sets = region_sets()
    if name not in known_sets:
        context.report.add((*loc, "use"), unknown_name(f"there is no region set '{name}'", name, known_sets))
        return False
    if any(item.use for item in earlier_links):
        context.report.add(
            (*loc, "use"), "a network can use only one region set, because their delays would add up"
        )
        return False
    return True


def check_links(
    links: Sequence[Links], raw: Any, nodes: Sequence[NodeInfo], loc: Loc, context: Context
) -> None:
    """Check the parsed ``links`` against the nodes, and add the first problem to the context's report.

    A problem is a selector that matches no node, or a node whose zone the chosen region set lacks. ``raw`` is
    the value of ``links`` as written, at the document path ``loc``.
    """
    # Invalid items are missing from ``links``, so an error's index would then point at the wrong item.
    if len(links) != len(ensure_list(raw)) or context.report.found_within(loc):
        return
    try:
        baseline_rules(links, nodes)  # called only to see whether it raises
    except LinksError as error:
        item_loc = item_path(raw, error.index, loc)
        problem_loc = (*item_loc, "use" if links[error.index].use else "between")
        if not context.report.found_at(problem_loc):
            context.report.add(problem_loc, str(error))
