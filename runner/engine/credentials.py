"""Credentials for requests to nodes, read from the environment or from files and registered for redaction."""

from __future__ import annotations

import base64
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from runner import input_files
from runner.networks import node_secrets
from runner.networks.base import NetworkError
from runner.networks.node_files import readable_path
from runner.networks.secret_fields import source_of
from runner.networks.tls import TlsUnavailable, resolve_tls
from runner.redaction import register
from runner.scenario.model import Network, Observe, Scenario
from runner.scenario.observers.observe import preset_calls, queries_of
from runner.scenario.observers.observe_fields import HEADER_VALUE
from runner.scenario.timeline.request_steps import step_queries

Substitute = Callable[[str], str]
"""Substitutes a node's variables, such as ``$data``, in a text."""


class CredentialUnavailable(Exception):
    """A credential file cannot be read (yet); the message names it."""


def missing_variables(queries: Iterable[Observe], section: str = "observe") -> list[str]:
    """Return a problem for each unset environment variable that the queries need.

    ``section`` names the scenario section that contains the queries.
    """
    sources = [
        source
        for query in queries
        for source in (*query.headers.values(), *query.env.values(), query.login, query.token)
    ]
    names = {source["env"] for source in sources if isinstance(source, Mapping) and "env" in source}
    return [
        f"'{section}' needs the environment variable {name}, which is not set"
        for name in sorted(names - os.environ.keys())
    ]


def preload(scenario: Scenario) -> list[str]:
    """Read the credentials that exist before the nodes start, and return a problem for each unusable one.

    Reading a credential registers it for redaction, and a node can log one long before the first request. A
    missing file is no problem: set-up or the node may write it.
    """
    queries = [query for group in scenario.network.groups for query in queries_of(scenario.network, group)]
    queries += [request.ask for workload in scenario.workload for request in workload.requests]
    step_requests = step_queries(scenario)
    problems = missing_variables(step_requests, "request")
    own_calls = [call.request for call in scenario.network.calls]
    problems += missing_variables(own_calls, "calls")
    queries += [*step_requests, *own_calls, *(call.request for call in preset_calls(queries))]
    ready_checks = [group.ready for group in scenario.network.groups if group.ready]
    folder = Path(scenario.folder)
    tls_settings = [*(query.tls for query in queries), *(ready.tls for ready in ready_checks)]
    for tls in dict.fromkeys(tls_settings):
        if tls is None:
            continue
        try:
            resolve_tls(tls, folder, _without_substitution)
        except TlsUnavailable as error:
            is_file_missing = isinstance(error.__cause__, FileNotFoundError)
            if not is_file_missing:
                problems.append(str(error))
    for query in queries:
        problems += _preload_query(query, folder)
    for argument in _node_secrets(scenario.network):
        try:
            node_secrets.expand(argument, _without_substitution, folder)
        except NetworkError as error:
            problems.append(str(error))
    return list(dict.fromkeys(problems))


def _node_secrets(network: Network) -> Iterator[str]:
    """Yield the arguments of nodes and set-up steps that refer to a secret which must exist already."""
    arguments = [argument for step in network.setup for argument in step.run or ()]
    for group in network.groups:
        arguments += [*group.run, *group.env.values()]
        for version in group.versions.values():
            arguments += [*version.run, *version.env.values()]
    for argument in arguments:
        source = source_of(argument)
        # Set-up may write a file, and a node's variables are not known yet.
        if "env" in source or (source and not network.setup and "$" not in argument):
            yield argument


def _preload_query(query: Observe, folder: Path) -> list[str]:
    """Read one query's credentials from files and the environment, and return a problem for each bad one.

    Reading a credential registers it for redaction. A missing file is not a problem, because set-up or the
    node may still write it.
    """
    problems = []
    header_sources = (*query.headers.values(), query.token)
    for source in (*header_sources, *query.env.values(), query.login):
        if not isinstance(source, Mapping):  # a literal value, or none
            continue
        if "$" in source.get("file", ""):  # a node variable can be resolved only once the nodes exist
            continue
        try:
            value = resolve_credential(source, folder, _without_substitution)
        except CredentialUnavailable as error:
            if not isinstance(error.__cause__, FileNotFoundError):
                problems.append(str(error))
            continue
        if source in header_sources and not HEADER_VALUE.fullmatch(value):
            name = source.get("env") or source["file"]
            problems.append(f"the credential in {name} must be one line of ASCII to be sent in a header")
    return problems


def _without_substitution(text: str) -> str:
    """Return the text as it is: no node variables exist before the nodes start."""
    return str(text)


def resolve_credential(source: Any, folder: Path, substitute: Substitute) -> str:
    """Return the value of a credential: a literal text, ``{"env": NAME}`` or ``{"file": PATH}``.

    ``substitute`` fills in a node's variables. Values from the environment or a file are registered for
    redaction. Raises CredentialUnavailable.
    """
    if isinstance(source, str):
        return substitute(source)
    if "env" in source:
        return register(os.environ.get(source["env"], "").strip())
    path = folder / substitute(source["file"])
    try:
        return register(input_files.read_credential(readable_path(path, substitute)))
    except OSError as error:
        raise CredentialUnavailable(f"{path} cannot be read: {error.strerror}") from error


def credential_fields(query: Observe, folder: Path, substitute: Substitute) -> dict[str, Any]:
    """Return a query's ``headers`` and ``tls`` request fields, if any.

    ``substitute`` fills in a node's variables. Raises CredentialUnavailable.
    """
    headers = headers_of(query, folder, substitute)
    try:
        tls = resolve_tls(query.tls, folder, substitute) if query.tls else None
    except TlsUnavailable as error:
        raise CredentialUnavailable(str(error)) from error
    return {name: value for name, value in (("headers", headers), ("tls", tls)) if value}


def headers_of(query: Observe, folder: Path, substitute: Substitute) -> dict[str, str]:
    """Return the HTTP headers of a query, including authorization.

    ``substitute`` fills in a node's variables. Raises CredentialUnavailable.
    """
    headers = {name: resolve_credential(value, folder, substitute) for name, value in query.headers.items()}
    if query.login is not None:
        encoded = base64.b64encode(resolve_credential(query.login, folder, substitute).encode()).decode()
        headers["Authorization"] = f"Basic {encoded}"
    if query.token is not None:
        headers["Authorization"] = f"Bearer {resolve_credential(query.token, folder, substitute)}"
    return headers
