"""Formats the requests, responses and facts of ``seatrial probe`` for the terminal."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence

from runner.engine.probe.exchange import Exchange
from runner.records.log_templates import log_template
from runner.reports.formatting import Paint, clean, count, format_names, truncate

_RESPONSE_CHARS = 600


def format_probe(exchanges: Sequence[Exchange], paint: Paint, *, full: bool = False) -> str:
    """Format each exchange (a request and its response), followed by a summary line.

    Unless ``full`` is set, nodes with the same result are shown once, and long responses are truncated.
    """
    lines = []
    # A section is one node's exchanges. Print the first of each group, and only name the other nodes.
    for first, *others in _group_sections(exchanges, keep_nodes_apart=full):
        lines.append(paint(clean(f"{first[0].node}: {first[0].role}"), "bold"))
        lines += [line for exchange in first for line in _lines(exchange, paint, full=full)]
        if others:
            differing = ", ".join(_differing_facts(first, others))
            note = f" (with other values of {differing}; see --full)" if differing else ""
            lines.append(clean(f"  likewise: {format_names(section[0].node for section in others)}{note}"))
        lines.append("")
    return "\n".join([*lines, _summary_line(exchanges, paint)])


def _group_sections(exchanges: Sequence[Exchange], *, keep_nodes_apart: bool) -> list[list[list[Exchange]]]:
    """Split the exchanges into sections, and group the sections that have the same role and result.

    A section has one node's exchanges of one ``role``, which is the purpose of the requests. With
    ``keep_nodes_apart``, each section forms a group of its own.
    """
    sections: dict[tuple[str, str], list[Exchange]] = {}
    for exchange in exchanges:
        sections.setdefault((exchange.role, exchange.node), []).append(exchange)
    sections_by_result: dict[str, list[list[Exchange]]] = {}
    for (role, node), section in sections.items():
        # Equal results may differ in the values of facts, and in the numbers of an outcome.
        results = [
            (item.error, log_template(item.outcome), list(item.facts), item.missing) for item in section
        ]
        # The key is text, because the results are not hashable.
        group_key = repr((role, node if keep_nodes_apart else results))
        sections_by_result.setdefault(group_key, []).append(section)
    return list(sections_by_result.values())


def _summary_line(exchanges: Sequence[Exchange], paint: Paint) -> str:
    """Return a line that counts the requests, the nodes and any failures."""
    failed = sum(not exchange.ok for exchange in exchanges)
    nodes = {exchange.node for exchange in exchanges}
    total = f"{count(len(exchanges), 'request')} to {count(len(nodes), 'node')}"
    if failed:
        return paint(f"problems in {failed} of {total}", "red")
    if declining := dict.fromkeys(exchange.node for exchange in exchanges if exchange.declined):
        text = (
            f"{total}: {format_names(declining)} accepted no write, which is right only for a read-only node"
        )
        return paint(clean(text), "yellow")
    return paint(f"ok: {total}", "green")


def _differing_facts(shown: Sequence[Exchange], others: Sequence[Sequence[Exchange]]) -> list[str]:
    """Return the facts for which another node reported a different value than the node that is shown.

    ``shown`` has that node's exchanges (requests with their responses). ``others`` has the corresponding
    exchanges of each other node, in the same order.
    """
    return sorted(
        {
            name
            for section in others
            for shown_exchange, exchange in zip(shown, section, strict=True)
            for name, value in exchange.facts.items()
            if value != shown_exchange.facts[name]
        }
    )


def _lines(exchange: Exchange, paint: Paint, *, full: bool) -> Iterator[str]:
    """Yield the lines of one exchange: request, response, facts, missing facts, outcome and error."""
    yield f"  > {clean(exchange.request)}"
    if exchange.response is not None:
        body = clean(re.sub(r"\s+", " ", f"{exchange.status or ''} {exchange.response}")).strip()
        yield paint(f"  < {body if full else truncate(body, _RESPONSE_CHARS)}", "dim")
    for name, value in exchange.facts.items():
        yield clean(f"    {name} = {json.dumps(value, ensure_ascii=False)}")
    for name, missing in exchange.missing.items():
        hint = f"; did you mean '{missing.suggestion}'?" if missing.suggestion else ""
        yield paint(clean(f"    {name} is missing: {missing.reason}{hint}"), "red")
    if exchange.outcome:
        text = clean(f"    {exchange.outcome}")
        yield paint(text, "yellow") if exchange.declined else text
    if exchange.error:
        yield paint(clean(f"    error: {exchange.error}"), "red")
