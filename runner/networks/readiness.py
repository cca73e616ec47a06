"""Readiness checks for nodes: a listening port, an HTTP response or a log line."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import SplitResult, urlsplit

from faults.fault import NodeInfo
from faults.fields import Duration
from runner.networks.base import Driver, Meanwhile, NetworkError, group_of, nothing
from runner.networks.command_variables import UnknownVariable, node_variables, substitute
from runner.networks.description import PORT_VARIABLE, Group, Ready
from runner.networks.discovery import with_node_ports
from runner.networks.node_files import NodeSubstitution
from runner.networks.tls import TlsFields, TlsUnavailable, resolve_tls

POLL_S = 0.05
ABSENT_S = 1.0
READ_WITHIN_S = 60.0
"""The timeout for log searches; the logs of existing nodes can be large."""
DEVNET_READY = Ready(port=7001, within=Duration(30))


def wait_ready(
    driver: Driver, group: Group, meanwhile: Meanwhile = nothing, folder: Path = Path(), extra_s: float = 0.0
) -> None:
    """Wait until every member is ready. Raises NetworkError with the unready nodes and the cause.

    ``meanwhile`` is called before each poll. ``folder`` is the base of relative certificate paths.
    ``extra_s`` extends the group's timeout.
    """
    ready = group.ready or (DEVNET_READY if group.use == "devnet" else None)
    if ready is None:
        return
    deadline = time.monotonic() + ready.within.seconds() + extra_s
    waiting, log_offsets = list(group.members), dict[str, int]()
    absent_since: dict[str, float] = {}
    while waiting:
        meanwhile()
        waiting = unready(driver, ready, waiting, log_offsets, folder)
        if waiting and time.monotonic() > deadline:
            raise _timeout_error(driver, ready, waiting, folder)
        if waiting:
            _raise_if_exited(driver, waiting, absent_since)
            time.sleep(POLL_S)


def _timeout_error(driver: Driver, ready: Ready, names: list[str], folder: Path) -> NetworkError:
    """Return the error for nodes that did not become ready in time, with the cause at the first of them."""
    first = names[0]
    # For an HTTP check, query that node once more, in case it has a specific problem to report.
    cause = _http_failures(driver, ready, [first], folder).get(first) if ready.http else None
    if ready.port is not None and (ports := sorted(_listening(driver, [first]).get(first, ()))):
        cause = f"{describe_failure(ready)}, but {first} listens on {', '.join(map(str, ports[:8]))}"
    listing = ", ".join(names[:5]) + (" …" if len(names) > 5 else "")
    detail = f"{cause or describe_failure(ready)}{_log_hint(driver, first)}"
    return NetworkError(f"{listing} not ready within {ready.within}: {detail}").caused_by("node_not_ready")


def unready(
    driver: Driver, ready: Ready, names: list[str], read: dict[str, int], folder: Path = Path()
) -> list[str]:
    """Return the nodes in ``names`` that are not ready. Raises LinkError.

    ``read`` holds a byte offset into each node's log and is updated in place. Earlier content belongs to
    previous starts or has already been searched. ``folder`` is the base of relative certificate paths.
    """
    if ready.port is not None:
        listening = _listening(driver, names)
        return [node for node in names if ready.port not in listening.get(node, ())]
    if ready.log is not None:
        logs = _logs(driver, names, ready.log, read)
        read |= {name: log["read"] for name, log in logs.items()}
        return [node for node in names if node not in logs or not logs[node]["found"]]
    return list(_http_failures(driver, ready, names, folder))


def _listening(driver: Driver, names: list[str]) -> Mapping[str, list[int]]:
    return dict(driver.link.request("sockets", monitor=True, nodes=names)["listening"])


def _http_failures(driver: Driver, ready: Ready, names: list[str], folder: Path) -> dict[str, str]:
    """Return the nodes that fail the HTTP readiness check, each with its cause.

    The cause is a TLS problem or an unknown variable, and otherwise empty.
    """
    nodes = {node.name: node for node in driver.nodes}
    queries, failures = [], {}
    for name in names:
        try:
            url = _url(driver, ready, name)
        except UnknownVariable as error:
            failures[name] = str(error)
            continue
        query: dict[str, Any] = {
            "key": name,
            "node": name,
            "port": url.port or (443 if url.scheme == "https" else 80),
            "path": (url.path or "/") + (f"?{url.query}" if url.query else ""),
            # A variable in the URL's host part stands for the node's address.
            "host": nodes[name].address if "$" in (url.hostname or "") else (url.hostname or "127.0.0.1"),
        }
        try:
            if url.scheme == "https":
                query["tls"] = _tls_settings(driver, ready, nodes[name], folder)
            queries.append(query)
        except (TlsUnavailable, UnknownVariable) as error:  # the node may still write its certificate
            failures[name] = str(error)
    responses = driver.link.request("fetch", monitor=True, gets=queries, timeout=1.0) if queries else {}
    for name, response in responses.items():
        if not 200 <= response["status"] < 400:
            failures[name] = response["why"] if response.get("why", "").startswith("TLS: ") else ""
    return {name: failures[name] for name in names if name in failures}  # in the order of ``names``


def _tls_settings(driver: Driver, ready: Ready, node: NodeInfo, folder: Path) -> dict[str, Any]:
    """Return the ``tls`` field of a node's HTTPS check. Raises TlsUnavailable or UnknownVariable.

    Certificate paths may use the node's variables, and are relative to ``folder``.
    """
    # Not every driver has data directories, to which ``$data`` refers.
    data_folder_of = getattr(driver, "data_of", lambda _: None)
    data_folder = data_folder_of(node.name)
    variables = node_variables(node, run="", data=str(data_folder or ""), ports={}, saved={})
    substitution = NodeSubstitution(driver, partial(substitute, values=variables, others={}))
    return resolve_tls(ready.tls or TlsFields(), folder, substitution)


def _url(driver: Driver, ready: Ready, name: str) -> SplitResult:
    """Return the check's URL with the node's ``$port_NAME`` expanded. Raises UnknownVariable."""

    def expand(match: re.Match[str]) -> str:
        ports = with_node_ports(group_of(driver.network, name), name).known_ports
        return substitute(match[0], {f"port_{key}": str(port) for key, port in ports.items()}, {})

    return urlsplit(re.sub(PORT_VARIABLE, expand, ready.http or ""))


def _logs(driver: Driver, names: list[str], text: str, log_offsets: Mapping[str, int]) -> Mapping[str, Any]:
    """Have the agents search the nodes' logs for ``text``, from ``log_offsets`` on. Raises LinkError.

    Return node → ``found``, the offset for the next search (``read``), and the ``last`` line.
    """
    files = {name: str(log) for name in names if (log := driver.log_of(name)) is not None}
    if not files:
        return {}
    start_offsets = {name: log_offsets[name] for name in files if name in log_offsets}
    fields: dict[str, Any] = {"files": files, "text": text, "from": start_offsets}
    reply = driver.link.request("logged", monitor=True, within_s=READ_WITHIN_S, **fields)
    logs: Mapping[str, Any] = reply["nodes"]
    return logs


def describe_success(ready: Ready) -> str:
    """Describe a readiness check that passed."""
    if ready.port is not None:
        return f"port {ready.port} is listening"
    return f"'{ready.log}' is in its log" if ready.log is not None else f"{ready.http} responds"


def describe_failure(ready: Ready) -> str:
    """Describe a readiness check that failed."""
    if ready.port is not None:
        return f"nothing listens on port {ready.port}"
    return (
        f"'{ready.log}' is not in the log"
        if ready.log is not None
        else f"{ready.http} does not respond with status 200-399"
    )


def _raise_if_exited(driver: Driver, names: list[str], absent_since: dict[str, float]) -> None:
    """Raise NetworkError if a node has had no process for longer than ``ABSENT_S``.

    A node that has just been started may briefly have none. ``absent_since`` holds the time at which each
    node was first seen without a process, and is updated in place.
    """
    processes_by_node = driver.link.request("members", nodes=names)
    for name in names:
        if processes_by_node.get(name):
            absent_since.pop(name, None)
        elif time.monotonic() - absent_since.setdefault(name, time.monotonic()) > ABSENT_S:
            error_line = _error_line(driver, name)
            detail = f": {error_line}" if error_line else ""
            text = f"{name} ended before it was ready{detail}{_log_hint(driver, name)}"
            raise NetworkError(text).caused_by("node_exited")


def _error_line(driver: Driver, name: str) -> str:
    """Return the fatal error in a node's log or, if there is none, its last line."""
    if (log := driver.log_of(name)) is None:
        return ""
    reply = driver.link.request("crash_line", monitor=True, within_s=READ_WITHIN_S, node=name, file=str(log))
    return str(reply["text"] or reply.get("last_words", ""))


def _log_hint(driver: Driver, name: str) -> str:
    log = driver.log_of(name)
    return "" if log is None else f"; see {log}"
