"""Sends each observer query once, and parses the response as a run does."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from runner.engine.observe.node_facts import OWN_LIMITS, facts_at
from runner.engine.observe.queries import NodeQuery, at_height
from runner.engine.probe.client import ProbeClient
from runner.engine.probe.exchange import Exchange, MissingFact, exchange_of
from runner.engine.probe.instant_finality import revised_tag_queries
from runner.observers.client_output import parse_output
from runner.observers.facts import is_optional, json_paths
from runner.observers.observer import InvalidResponse, Reading
from runner.observers.path_hints import explain_missing, nearest_series

_ROLE = "observe"
NO_BLOCK = "not sent: the chain has no block yet"
_BLOCKS_BACK = 4
"""How many heights a query by height tries, because a slot may be empty."""


class ObserverProbe:
    """One attempt at the observers of some nodes. ``listening`` has each node's open TCP ports."""

    def __init__(self, client: ProbeClient, listening: Mapping[str, Sequence[int]]) -> None:
        self._client, self._listening = client, listening
        self._sampled = client.live.watch.facts()

    def exchanges(self, nodes: Sequence[str]) -> list[Exchange]:
        """Send each observer query of these nodes, and return the results, by node and in scenario order.

        Queries for a block by height are tried at several heights until one succeeds, because a slot may be
        empty. Log facts and derived facts need no request, and are taken from the latest sample.
        """
        # Each query comes with its ``fetch`` entry, the request to send; that is None if it sends nothing.
        queries = [pair for node in nodes for pair in self._client.live.observation.queries_of(node)]
        without_height = [
            (query, entry, None) for query, entry in queries if entry and not query.is_by_height
        ]
        results = self._send(without_height)
        pending = [(query, entry) for query, entry in queries if entry and query.is_by_height]
        results |= {
            query.key: replace(exchange_of(_ROLE, entry, {}), outcome=NO_BLOCK)
            for query, entry in pending
            if self._height(query, 0) < 0
        }
        pending = [(query, entry) for query, entry in pending if query.key not in results]
        for blocks_back in range(_BLOCKS_BACK):
            results |= self._send(
                [(query, entry, self._height(query, blocks_back)) for query, entry in pending]
            )
            pending = [(query, entry) for query, entry in pending if not results[query.key].ok]
        results |= revised_tag_queries([query for query, _ in queries], results)
        exchanges = [results.get(query.key) or self._unpolled(query) for query, _ in queries]
        return _without_facts_provided_elsewhere(exchanges)

    def _height(self, query: NodeQuery, blocks_back: int) -> int:
        """Return the block height to query: ``blocks_back`` below the node's tip, and 0 only at genesis.

        If no tip has been sampled, successive attempts query the heights 1, 2, 3 and so on instead.
        """
        facts = self._sampled.get(query.node, {})
        # The tip is the sampled [height, hash] of the query's own fact, or else the fact ``height``.
        block = facts.get(query.height_fact or "")
        tip = block[0] if isinstance(block, list | tuple) else facts.get("height")
        return max(min(tip, 1), tip - blocks_back) if isinstance(tip, int) else 1 + blocks_back

    def _send(
        self, queries: Sequence[tuple[NodeQuery, Mapping[str, Any], int | None]]
    ) -> dict[str, Exchange]:
        """Send (query, fetch entry, optional height) triples, and return the exchanges by query key."""
        requests = [
            entry if height is None else at_height(entry, query.height(height))
            for query, entry, height in queries
        ]
        replies = self._client.fetch(requests)
        return {
            query.key: self._parse(query, request, reply, height)
            for (query, _, height), request, reply in zip(queries, requests, replies, strict=True)
        }

    def _parse(
        self, query: NodeQuery, request: Mapping[str, Any], reply: Mapping[str, Any], height: int | None
    ) -> Exchange:
        """Extract the facts from a reply, and explain each required fact that it lacks.

        ``height`` is the queried block height, if any. The result is the exchange (the request with its
        reply), completed with the facts, an error, or the explanations.
        """
        exchange, failure = exchange_of(_ROLE, request, reply), self._failure(query, reply)
        # Stop at a failure, unless there is a response and its body describes the error (``tells_errors``).
        is_accepted = reply["status"] in query.spec.accept
        if failure and not is_accepted and not (reply["status"] and query.observer.tells_errors):
            return replace(exchange, error=failure)
        try:
            reading = query.observer.reading(reply["body"], height, status=reply["status"])
        except InvalidResponse as error:
            return replace(exchange, error=failure or str(error))
        facts = facts_at(reading, query.node, reply["at"], self._client.live.driver.link.wall)
        if reading.error:
            return replace(exchange, facts=facts, error=reading.problem)
        required = ((name, path) for name, path in query.spec.facts.items() if not is_optional(path))
        absent = {name: path for name, path in required if name not in facts}
        if not absent:
            return replace(exchange, facts=facts)
        if query.spec.prometheus is not None:
            missing = self._missing_series(absent, request, reading)
        else:
            missing = _missing_paths(query, absent, reply["body"], reading, height)
        return replace(exchange, facts=facts, missing=missing)

    def _failure(self, query: NodeQuery, reply: Mapping[str, Any]) -> str:
        """Describe a failed request with its likely remedy; return an empty string for a success."""
        if 200 <= reply["status"] < 300:
            return ""
        reason = str(reply.get("why") or f"status {reply['status']}")
        if reason == "refused":
            ports = self._listening.get(query.node, ())
            if query.observer.port in ports:
                return "connection refused; the port is bound to another address: set or remove 'on: address'"
            return f"connection refused; the node listens on {', '.join(map(str, ports)) or 'no TCP port'}"
        if unavailable := self._client.live.observation.credential_problem(query):
            return f"{reason}: {unavailable}"
        if reply["status"] in (401, 403):
            return f"{reason}; check 'login', 'token' and 'headers'"
        if reply["status"] == 503 and query.spec.http and not query.spec.rpc and not query.spec.accept:
            return f"{reason}; to read such a response, add 'accept: [503]'"
        return "timeout; increase 'timeout'" if reason == "timeout" else OWN_LIMITS.get(reason, reason)

    def _missing_series(
        self, selectors: Mapping[str, str], request: Mapping[str, Any], reading: Reading
    ) -> dict[str, MissingFact]:
        """Explain why each fact has no Prometheus series, and suggest the most similar series.

        ``selectors`` maps each missing fact to its series selector. ``request`` returned only the selected
        metrics, so it is sent again to scrape them all. The parser's own explanation (``reading.problem``) is
        used for the selectors that it quotes.
        """
        # A request's ``keep`` field is its filter of metrics.
        [reply] = self._client.fetch([{key: value for key, value in request.items() if key != "keep"}])
        return {
            name: MissingFact(
                reading.problem
                if f"'{selector}'" in reading.problem
                else f"no single series matches '{selector}'",
                nearest_series(selector, reply.get("body", "")),
            )
            for name, selector in selectors.items()
        }

    def _unpolled(self, query: NodeQuery) -> Exchange:
        """Report the sampled values of facts that come from the log or from other facts.

        Such a query sends no request, so its result is taken from the run's latest sample.
        """
        sampled_facts, log = self._sampled.get(query.node, {}), query.spec.log
        missing = {
            name: MissingFact("no log line has matched" if log else f"'{path}' has no value")
            for name, path in query.spec.facts.items()
            if name not in sampled_facts
        }
        facts = {name: sampled_facts[name] for name in query.spec.facts if name in sampled_facts}
        return Exchange(query.node, _ROLE, f"log {log}" if log else "derived", facts=facts, missing=missing)


def _without_facts_provided_elsewhere(exchanges: list[Exchange]) -> list[Exchange]:
    """Return the exchanges, no longer listing as missing a fact that any query to the same node provides."""
    provided = {(exchange.node, fact) for exchange in exchanges for fact in exchange.facts}
    result = []
    for exchange in exchanges:
        still_missing = {
            fact: explanation
            for fact, explanation in exchange.missing.items()
            if (exchange.node, fact) not in provided
        }
        result.append(replace(exchange, missing=still_missing))
    return result


def _missing_paths(
    query: NodeQuery, paths: Mapping[str, str], body: str, reading: Reading, height: int | None
) -> dict[str, MissingFact]:
    """Explain why the response ``body`` lacks each fact in ``paths`` (fact → path), and suggest a fix.

    ``height`` is the queried block height, if any. The default explanation is ``reading.problem``.
    """
    document = parse_output(body, list(json_paths(query.spec.facts)))
    if query.spec.rpc:  # a JSON-RPC response wraps the document in ``result``
        document = document.get("result")
    missing = {}
    for name, path in paths.items():
        reason, suggestion = explain_missing(document, name, path, height)
        missing[name] = MissingFact(reason or reading.problem, suggestion)
    return missing
