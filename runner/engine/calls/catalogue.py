"""The read calls of a group: those that are listed, its queries, and the lookups of its workloads. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from runner.engine.observe.queries import map_strings
from runner.networks.description import Call
from runner.records.events.calls import Subject
from runner.scenario.model import Group, Observe, Scenario
from runner.scenario.observers.call_fields import arguments_of
from runner.scenario.observers.observe import connected, preset_calls, queries_of
from runner.workload.config import RequestTemplate, Workload

TIMEOUT_S, SUBSCRIPTION_TIMEOUT_S = 5.0, 15.0
_BLOCK_HASH = re.compile(r"\$hash\b")


@dataclass(frozen=True, eq=False)
class GroupCall:
    """A call as one group gets it. ``load`` names the workload whose keys it reads, if that matters."""

    call: Call
    from_preset: bool
    timeout_s: float
    load: str | None = None

    @cached_property
    def needs(self) -> frozenset[str]:
        """The arguments without which the call is not sent."""
        return arguments_of(self.call.request, self.call.options.get("body"))

    @property
    def about(self) -> Subject:
        """What the responses are about, which determines how they are compared."""
        return "metrics" if self.call.request.prometheus else self.call.about

    @property
    def subscribes(self) -> bool:
        """Whether the response is the first event of a subscription."""
        return "subscribe" in self.call.options


def calls_of(scenario: Scenario, group: Group) -> list[GroupCall]:
    """Return a group's calls in the order of sending. Their names depend only on the network file."""
    queries = queries_of(scenario.network, group)

    def for_group(call: Call, *, from_preset: bool, load: str | None = None) -> GroupCall:
        default_s = SUBSCRIPTION_TIMEOUT_S if "subscribe" in call.options else TIMEOUT_S
        timeout = call.request.timeout
        return GroupCall(
            call, from_preset, timeout.seconds(scenario.network.units) if timeout else default_s, load
        )

    listed = [for_group(call, from_preset=True) for call in preset_calls(queries)]
    listed += [for_group(connected(call, queries), from_preset=False) for call in scenario.network.calls]
    by_name = {one.call.name: one for one in listed if group.name in (one.call.groups or [group.name])}
    automatic = [
        for_group(_as_call(query), from_preset=bool(query.preset))
        for query in queries
        if query.log is None and not query.is_derived
    ]
    for load in scenario.workload:
        automatic += [
            for_group(call, from_preset=bool(load.preset), load=load.name) for call in _lookups(load)
        ]
    requests = {_identity(one.call) for one in by_name.values()}
    for one in automatic:
        if _identity(one.call) in requests and not one.call.take:
            continue
        requests.add(_identity(one.call))
        name, number = one.call.name, 1
        while name in by_name:
            name = f"{one.call.name} ({(number := number + 1)})"
        by_name[name] = replace(one, call=replace(one.call, name=name))
    return list(by_name.values())


def _as_call(query: Observe, name: str = "", **options: str) -> Call:
    parameter = query.params[0] if query.rpc and isinstance(query.params, list) and query.params else ""
    method = query.rpc and f"{query.rpc} {parameter if isinstance(parameter, str) else ''}".strip()
    source = query.prometheus or query.grpc or query.http or query.use or " ".join(query.command)
    request = replace(query, facts={}, timeout=None, every=None)
    has_arguments = arguments_of(request, options.get("body"))
    return Call(name or method or source, request, "final" if has_arguments else "node", options=options)


def _lookups(load: Workload) -> Iterator[Call]:
    """Yield a workload's lookups, apart from those that only its load generator can send."""
    for role, lookup in (("find", load.find), ("read", load.read)):
        if lookup is None or lookup.program or load.register or "$word" in f"{lookup.ask} {lookup.body}":
            continue
        yield from _lookup_calls(lookup, f"{role} of {load.name}")


def _lookup_calls(lookup: RequestTemplate, name: str) -> Iterator[Call]:
    request = lookup.ask
    if lookup.hash:
        by_height = replace(request, rpc=lookup.hash, params=["$height"])
        yield Call(f"{name} (hash)", by_height, about="final", take={"found_block": "."})
        params = map_strings(request.params, lambda text: _BLOCK_HASH.sub("$arg.found_block", text))
        request = replace(request, params=params)
    options = {"method": lookup.method, "body": lookup.body}
    yield _as_call(request, name, **{key: value for key, value in options.items() if value})


def _identity(call: Call) -> str:
    request = call.request
    source = [request.use, request.http, request.rpc, request.grpc, request.prometheus, request.command]
    content = [request.sent, request.params or None, dict(call.options), [*request.ports.values()][:1]]
    return json.dumps([source, content], default=str)
