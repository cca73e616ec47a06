"""Sends read calls through the monitor processes, each on a connection of its own."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from string import ascii_letters
from typing import Any, NamedTuple

from runner.engine.admin_requests import LINK_GRACE_S
from runner.engine.calls.arguments import filled
from runner.engine.calls.catalogue import GroupCall
from runner.engine.credentials import CredentialUnavailable
from runner.engine.observe import queries
from runner.engine.observe.polling import node_substitutions
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver, group_of
from runner.networks.command_variables import UnknownVariable
from runner.networks.discovery import with_node_ports
from runner.observers import fact_parameters

_METRIC_LINES = ["# TYPE", "_", ":", *ascii_letters]


class Request(NamedTuple):
    """A call to one node, with the values of its arguments and the node's facts."""

    call: GroupCall
    node: str
    values: Mapping[str, Any]
    facts: Mapping[str, Any]


class CallClient:
    """Sends calls from any thread. Create one per round, because nodes may move between rounds."""

    def __init__(self, driver: Driver, folder: Path) -> None:
        self._driver, self._folder = driver, folder
        self._substitutions = node_substitutions(driver, kept=("fact",))
        self._addresses = {node.name: node.address for node in driver.nodes}

    def send(
        self, requests: Sequence[Request], timeout_s: float
    ) -> Iterable[tuple[Mapping[str, Any], float]]:
        """Send the requests at once, and return each result with its duration.

        A request that could not be sent has a result with only ``why``.
        """
        results: dict[str, Mapping[str, Any]] = {}
        entries = []
        for key, request in enumerate(requests):
            try:
                entries.append(self.entry(str(key), request, timeout_s))
            except (CredentialUnavailable, UnknownVariable, ValueError) as error:
                results[str(key)] = {"why": str(error)}
        began = time.monotonic()
        try:
            within_s = timeout_s + LINK_GRACE_S
            if entries:
                link = self._driver.link
                results |= link.request(
                    "fetch", monitor=True, gets=entries, timeout=timeout_s, within_s=within_s
                )
        except LinkError as error:
            return [({"why": f"the agent failed: {error}"}, 0.0)] * len(requests)
        return _timed([results.get(str(key), {}) for key in range(len(requests))], began, timeout_s)

    def entry(self, key: str, request: Request, timeout_s: float) -> dict[str, Any]:
        """Describe a request for an agent. Raises CredentialUnavailable, UnknownVariable, ValueError."""
        call, node = filled(request.call.call, request.values), request.node
        substitute = self._substitutions[node]
        observer = queries.observer_of(
            call.request, with_node_ports(group_of(self._driver.network, node), node)
        )
        query = queries.NodeQuery(key, node, observer, spec=call.request, timeout_s=timeout_s)
        entry = queries.fetch_entry(query, query.every_s, self._folder, self._addresses[node], substitute)
        entry |= {**queries.map_strings(call.options, substitute), "once": True}
        if call.request.prometheus:
            entry["keep"] = _METRIC_LINES
        return entry | fact_parameters.bind(entry, request.facts)


def _timed(
    results: list[Mapping[str, Any]], began: float, timeout_s: float
) -> list[tuple[Mapping[str, Any], float]]:
    """Add each result's duration. ``at`` is on its host's clock, so only the distance to the last counts."""
    took_s = min(time.monotonic() - began, timeout_s)
    last = max((result.get("at", 0.0) for result in results), default=0.0)
    early_s = [last - result.get("at", last) for result in results]
    return [
        (result, took_s - early if early <= took_s + 0.1 else took_s)
        for result, early in zip(results, early_s, strict=True)
    ]
