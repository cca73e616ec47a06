"""Sends the requests of ``request`` steps through the monitor processes, without blocking the timeline."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from faults.agent.workload.outcomes import ACKED, ResponseClassifier
from faults.request import Request
from runner.engine.activity_process import Reply
from runner.engine.credentials import CredentialUnavailable
from runner.engine.observe import queries
from runner.engine.observe.polling import node_substitutions
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver, group_of
from runner.networks.command_variables import UnknownVariable
from runner.networks.discovery import with_node_ports
from runner.redaction import redact
from runner.scenario.timeline.request_steps import query_of

EXCERPT_CHARS = 300
LINK_GRACE_S = 5.0
RETRY_S = 0.5


class AdminRequests:
    """The requests in flight. Callbacks run in the engine's thread, and get the result of an activity."""

    def __init__(self, driver: Driver, folder: Path) -> None:
        self._driver, self._folder = driver, folder
        self._results: SimpleQueue[tuple[Callable[[Reply], None], Reply]] = SimpleQueue()
        self._closed = threading.Event()

    def send(self, request: Request, nodes: Sequence[str], then: Callable[[Reply], None]) -> None:
        """Send the request to all nodes at once, in a thread; ``then`` gets the combined result."""

        def work() -> None:
            self._results.put((then, self._result(request, nodes)))

        threading.Thread(target=work, name="request", daemon=True).start()

    def deliver_results(self) -> None:
        """Run the callbacks of finished requests."""
        while not self._results.empty():
            callback, result = self._results.get()
            callback(result)

    def close(self) -> None:
        """Stop repeating failed requests."""
        self._closed.set()

    def _result(self, request: Request, nodes: Sequence[str]) -> Reply:
        """Send a request to the nodes, wait for their responses, and return the combined result.

        A request that names one of ``network.operations``, such as a compaction, is retried where it failed,
        because a fault may keep the node down for a while. Retries stop at the request's timeout. An
        operation that changes a node's stake is never retried.
        """
        deadline = time.monotonic() + request.timeout_s
        try:
            responses = self._fetch(request, nodes, request.timeout_s)
            may_retry = request.operation and request.new_stake is None
            while may_retry:
                failed = [node for node in nodes if _has_failed(request, responses[node])]
                remaining_s = deadline - time.monotonic() - RETRY_S  # the time left after the pause
                if not failed or remaining_s < RETRY_S:
                    break
                if self._closed.wait(RETRY_S):  # pause before the retry; true if closed meanwhile
                    break
                responses |= self._fetch(request, failed, remaining_s)
        except (LinkError, CredentialUnavailable, UnknownVariable) as error:
            return {"status": "failed", "why": str(error)}
        return result_of(request, responses)

    def _fetch(
        self, request: Request, nodes: Sequence[str], timeout_s: float
    ) -> dict[str, Mapping[str, Any]]:
        """Make the monitor processes send the request once; return each node's response, or an empty one."""
        responses = self._driver.link.request(
            "fetch",
            monitor=True,
            gets=self._entries(request, nodes, timeout_s),
            timeout=timeout_s,
            within_s=timeout_s + LINK_GRACE_S,
        )
        return {node: responses.get(node, {}) for node in nodes}

    def _entries(self, request: Request, nodes: Sequence[str], timeout_s: float) -> list[dict[str, Any]]:
        """Build the instructions with which the monitor processes send the request: one entry per node.

        The monitor sends an admin request as it sends a query for facts, so the request is converted to such
        a query. ``once`` keeps the monitor from repeating it.
        """
        query_settings = query_of(request)
        substitutions = node_substitutions(self._driver, ())
        entries = []
        addresses = {node.name: node.address for node in self._driver.nodes}
        for node in nodes:
            group = with_node_ports(group_of(self._driver.network, node), node)
            observer = queries.observer_of(query_settings, group)
            query = queries.NodeQuery(
                key=node, node=node, observer=observer, spec=query_settings, timeout_s=timeout_s
            )
            entry = queries.fetch_entry(
                query, query.every_s, self._folder, addresses[node], substitutions[node]
            )
            entries.append({**entry, "once": True})
        return entries


def result_of(request: Request, responses: Mapping[str, Mapping[str, Any]]) -> Reply:
    """Combine each node's ``fetch`` response into the step's result.

    ``output`` has a redacted excerpt of each response, and ``why`` those of up to three failed nodes. With
    ``may_fail``, ``unanswered`` lists the nodes that did not respond at all.
    """
    output, failed = {}, []
    for node, response in responses.items():
        error = _error(request, response)
        text = ": ".join(filter(None, (error, response.get("body", "").strip())))
        output[node] = redact(text)[:EXCERPT_CHARS]
        if _has_failed(request, response):
            failed.append(node)
    return {
        "status": "failed" if failed else "succeeded",
        "why": "; ".join(f"{node}: {output[node]}" for node in failed[:3]),
        "output": output,
        "unanswered": failed if request.may_fail else [],
    }


def _has_failed(request: Request, response: Mapping[str, Any]) -> bool:
    """Return whether the response is a failure; with ``may_fail``, only a missing response is."""
    # The node responded if there is an HTTP status, or a command's exit code.
    responded = response.get("status") or response.get("code", 0) > 0
    return bool(_error(request, response)) and not (request.may_fail and responded)


def _error(request: Request, response: Mapping[str, Any]) -> str:
    """Return why the response is an error, or an empty string if the request succeeded."""
    status = response.get("status", 0)
    if not 200 <= status < 300:
        return str(response.get("why") or (f"status {status}" if status else "no response"))
    # A command that exited successfully has no response format to check.
    if request.command is not None:
        return ""
    return _error_in_body(request, response.get("body", ""))


def _error_in_body(request: Request, body: str) -> str:
    """Return the error that the body of a 2xx response reports, or an empty string if it reports none."""
    try:
        reply = json.loads(body)
    except ValueError, RecursionError:
        reply = None
    has_rpc_result = isinstance(reply, dict) and "result" in reply and not reply.get("error")
    if request.rpc is not None and not has_rpc_result:
        return "JSON-RPC error"
    messages = reply if isinstance(reply, list) else [reply]
    if request.grpc is not None and any(map(_has_error_status, messages)):
        return "error in the response"
    result = reply.get("result", reply) if isinstance(reply, dict) else reply
    # A result of false is a refusal, unless the call switches something off and returns the new state.
    if result is False:
        return "" if _switches_off(request) else "the request was declined"
    # An error may be reported at the top level of the body, or inside its result.
    if _is_error(body, rpc=request.rpc is not None) or _is_error(json.dumps(result)) or _is_rejected(result):
        return "error in the response"
    return ""


def _is_error(body: str, *, rpc: bool = False) -> bool:
    """Check whether a workload would count a response with this body as an error."""
    return ResponseClassifier({"rpc": rpc}).judge(200, body.encode())[0] != ACKED


def _has_error_status(message: Any) -> bool:
    """Check a gRPC message for an error, such as the ``google.rpc.Status`` that some services embed."""
    status = message.get("status") if isinstance(message, dict) else None
    # A ``google.rpc.Status`` has both a ``code`` and a ``message``, unlike other fields named ``status``.
    if isinstance(status, dict) and status.get("code") not in (None, 0, "OK") and "message" in status:
        return True
    return _is_error(json.dumps(message))


def _is_rejected(result: Any) -> bool:
    """Check for an ABCI result (CometBFT, Cosmos SDK) with an error code."""
    return (
        isinstance(result, dict)
        and result.get("code") not in (None, 0, "0")
        and not result.keys().isdisjoint(("log", "raw_log", "codespace"))
    )


def _switches_off(request: Request) -> bool:
    """Check whether the only parameter is false. Such calls (``setnetworkactive``) return the new state."""
    params = request.params or (request.post.get("params") if isinstance(request.post, dict) else None)
    values = list(params.values()) if isinstance(params, dict) else params
    return isinstance(values, list) and len(values) == 1 and values[0] is False
