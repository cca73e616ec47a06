"""The read calls of an overload: those over HTTP that a node answers under its normal load."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from runner.engine.calls import responses
from runner.engine.calls.arguments import Arguments, Finality
from runner.engine.calls.catalogue import GroupCall, calls_of
from runner.engine.calls.client import CallClient, Request
from runner.engine.calls.group_round import BATCH, take_arguments
from runner.engine.credentials import CredentialUnavailable
from runner.engine.overload.agents import Agents
from runner.engine.overload.peaks import peak_of, requests_of
from runner.networks.command_variables import UnknownVariable
from runner.records.events.workloads import OverloadResult
from runner.scenario.model import Group, Scenario

PER_NODE, IN_ALL = 16, 256
TIMEOUT_S = 5.0
Facts = Mapping[str, Mapping[str, Any]]


class OverloadReads:
    """All steps of a run send their calls with the same arguments, from before any overload."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._arguments: dict[str, Arguments] = {}
        """By group."""
        self._calls: dict[str, list[tuple[GroupCall, Mapping[str, Any]]]] = {}
        """Node → each call with the values of its arguments."""

    def choose(self, client: CallClient, facts: Facts, writes: Mapping[str, tuple[str, int]]) -> None:
        """Try each group's calls at one node. Blocks.

        Each step does so again: a call about state that has since been pruned would lower the peak.
        """
        for group in (one for one in self._scenario.network.groups if not one.helper):
            if nodes := [node for node in group.members if node in facts]:
                height = Finality(self._scenario, group).final([facts[node] for node in nodes])
                block = self._arguments.setdefault(group.name, Arguments(max(1, height), writes))
                self._calls |= dict.fromkeys(nodes, self._answered(client, group, nodes[0], facts, block))

    def _answered(
        self, client: CallClient, group: Group, node: str, facts: Facts, block: Arguments
    ) -> list[tuple[GroupCall, Mapping[str, Any]]]:
        waiting = [call for call in calls_of(self._scenario, group) if _is_plain_http(call)]
        answered: list[tuple[GroupCall, Mapping[str, Any]]] = []
        # A call that needs a value from another's answer becomes ready after that one.
        while ready := [call for call in waiting if block.for_call(call) is not None][:BATCH]:
            waiting = [call for call in waiting if call not in ready]
            requests = [Request(call, node, block.for_call(call) or {}, facts[node]) for call in ready]
            for request, (result, _) in zip(requests, client.send(requests, TIMEOUT_S), strict=True):
                if (response := responses.read(request.call, result)).kind == "answer":
                    take_arguments(request.call, response, block)
                    answered.append((request.call, request.values))
        return answered

    def rise(
        self, agents: Agents, client: CallClient, facts: Facts, running: Collection[str], seconds: float
    ) -> OverloadResult:
        """Raise the rate of the chosen calls for this long. Blocks, and raises LinkError."""
        streams = []
        for node, calls in self._calls.items():
            entries = []
            for call, values in calls if node in running else ():
                with suppress(CredentialUnavailable, UnknownVariable, ValueError):
                    entries.append(
                        client.entry("", Request(call, node, values, facts.get(node, {})), TIMEOUT_S)
                    )
            if entries := [one for one in entries if not one.get("pending")]:
                streams.append({"node": node, "calls": entries})
        if not streams:
            return {"load": "", "untried": "no read call over HTTP was answered"}
        most = max(1, min(PER_NODE, IN_ALL // len(streams)))
        fields = {"streams": streams, "seconds": seconds, "most": most, "timeout": TIMEOUT_S}
        reports = agents.ask("overload", seconds + TIMEOUT_S, **fields).values()
        return {"load": "", "requests": requests_of(reports), "peak": peak_of(reports)}


def _is_plain_http(call: GroupCall) -> bool:
    """A metrics page is for one scraper, and no part of the clients' load."""
    request = call.call.request
    return not (request.command or request.grpc or call.subscribes or call.about in ("metrics", "missing"))
