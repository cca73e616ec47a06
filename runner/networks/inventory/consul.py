"""Reads the nodes that run a service from a Consul catalog, with their health and metadata.

Queries are non-blocking and use the ``consistent`` mode: the leader confirms its leadership before
responding, and the Consul agent's cache and ``discovery_max_stale`` do not apply.
https://developer.hashicorp.com/consul/api-docs/health and /api-docs/features/consistency
"""

from __future__ import annotations

import http.client
import json
import os
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from email.message import Message
from typing import IO, Any
from urllib.parse import quote, urlencode

from runner import input_files
from runner.networks.inventory.allowlist import Machine, to_host_name
from runner.networks.inventory.config import ConsulService
from runner.networks.inventory.host import InventoryError
from runner.redaction import REGISTRY
from runner.tls_context import client_context

TIMEOUT_S = 10
TRIES, AGAIN_S = 4, 1.0
"""The attempt count and retry interval, enough for a leader election of a few seconds."""
FILTERED = "X-Consul-Results-Filtered-By-ACLs"
WORST = ("critical", "warning", "passing")


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """Refuses redirects, so the token never reaches another server."""

    def redirect_request(
        self, req: urllib.request.Request, fp: IO[bytes], code: int, msg: str, headers: Message, newurl: str
    ) -> None:
        """Decline every redirect, so that urllib raises an HTTPError instead of following it."""
        return None


def read(wanted: ConsulService, token: str) -> tuple[str, list[Machine]]:
    """Query Consul for the nodes of the service ``wanted``; return a description and their machines.

    Raises InventoryError.
    """
    entries_by_node: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    # An empty name stands for the Consul agent's own datacenter.
    datacenters = [wanted.datacenter] if isinstance(wanted.datacenter, str) else wanted.datacenter or [""]
    incomplete = False
    for datacenter in datacenters:
        entries, hidden = _entries(wanted, datacenter, token)
        incomplete |= hidden
        for entry in entries:
            node = entry["Node"]
            datacenter_and_name = (str(node.get("Datacenter") or datacenter), str(node["Node"]))
            entries_by_node.setdefault(datacenter_and_name, []).append(entry)
    description = f"service {wanted.service} of Consul at {wanted.address}"
    if incomplete:
        description += " (incomplete: ACLs hide some instances; the token needs node:read for all of them)"
    try:
        return description, [
            _machine(node, datacenter, entries, wanted)
            for (datacenter, node), entries in entries_by_node.items()
        ]
    except AttributeError, TypeError:
        raise InventoryError(
            "the server does not look like Consul: its node entries have an unexpected format"
        ) from None


def _entries(spec: ConsulService, datacenter: str, token: str) -> tuple[list[Mapping[str, Any]], bool]:
    """Return a datacenter's instances with the required tags and health, and whether ACLs hid any."""
    dc_query = [("dc", datacenter)] if datacenter else []
    tags = [("tag", tag) for tag in spec.tags]
    path = f"/v1/health/service/{quote(spec.service, safe='')}"
    passing = [("passing", "true")] if spec.health == "passing" else []
    entries, hidden = _get(spec.address, path, [*dc_query, *tags, *passing], token)
    if not isinstance(entries, list) or not all(
        isinstance(entry, dict) and isinstance(entry.get("Node"), dict) and entry["Node"].get("Node")
        for entry in entries
    ):
        raise InventoryError("the server does not look like Consul: its response is not a list of nodes")
    if spec.health == "warning":  # the request filters only for ``passing``
        entries = [entry for entry in entries if _health([entry]) != "critical"]
    if not entries:
        raise InventoryError(_no_match_message(spec, datacenter, token, hidden=hidden))
    return entries, hidden


def _no_match_message(source: ConsulService, datacenter: str, token: str, *, hidden: bool) -> str:
    """Query the catalog to explain why no instance of the service ``source`` matched.

    ``hidden`` means that ACLs filtered the response that had no match.
    """
    scope = f" in datacenter '{datacenter}'" if datacenter else ""
    services, filtered = _get(
        source.address, "/v1/catalog/services", [("dc", datacenter)] if datacenter else [], token
    )
    if isinstance(services, dict) and source.service in services:
        tags = f" with the tags {', '.join(source.tags)}" if source.tags else ""
        health = f" whose health is {source.health}" if source.health != "any" else ""
        existing_tags = ", ".join(map(str, services[source.service] or ()))
        return (
            f"service '{source.service}' has no instance{scope}{tags}{health} "
            f"(its tags: {existing_tags or 'none'})"
        )
    if hidden or filtered:
        return (
            f"the token has no permission to see service '{source.service}'{scope}: it needs "
            "service:read and node:read"
        )
    names = ", ".join(sorted(services)[:12]) if isinstance(services, dict) else ""
    acl_hint = "" if token else "; without a token, an ACL may hide it"
    return f"there is no service '{source.service}'{scope} (available: {names or 'none'}{acl_hint})"


def _machine(
    node: str, datacenter: str, entries: Sequence[Mapping[str, Any]], source: ConsulService
) -> Machine:
    """Build a machine from a Consul node and its instances of the service.

    The node's address is used, because a service's address may belong to a container.
    """
    node_fields = entries[0]["Node"]
    address = node_fields.get("Address")
    if source.tagged_address:
        address = (node_fields.get("TaggedAddresses") or {}).get(source.tagged_address)
    services = [entry.get("Service") or {} for entry in entries]
    labels: dict[str, str] = {}
    # The node's metadata takes precedence over the instances', and earlier instances over later ones.
    for meta in (*(service.get("Meta") for service in reversed(services)), node_fields.get("Meta")):
        labels.update({str(key): str(value) for key, value in (meta or {}).items()})
    if source.zone and source.zone not in labels:
        available = ", ".join(sorted(labels)) or "none"
        raise InventoryError(
            f"node '{node}' has no metadata '{source.zone}' to read its zone from (available: {available})"
        )
    if source.tagged_address:
        no_address_reason = f"it has no tagged address '{source.tagged_address}'"
    else:
        no_address_reason = "its Address field is empty"
    return Machine(
        name=to_host_name(node),
        source=f"node {node} in {datacenter}, {_health(entries)}",
        address=str(address or ""),
        no_address_reason=no_address_reason,
        user=source.user,
        zone=labels[source.zone] if source.zone else datacenter,
        groups=tuple(dict.fromkeys(str(tag) for service in services for tag in service.get("Tags") or ())),
        labels=labels,
    )


def _health(entries: Sequence[Mapping[str, Any]]) -> str:
    """Return the worst status of all health checks, as Consul does."""
    states = {check.get("Status") for entry in entries for check in entry.get("Checks") or ()}
    return next((state for state in WORST if state in states), "passing")


def _base_url(address: str) -> str:
    """Return Consul's URL. It is HTTPS if the address or the environment asks for that.

    A scenario thus cannot downgrade the connection.
    """
    scheme, _, server = address.rstrip("/").rpartition("://")
    secure = (
        scheme.lower() == "https"
        or os.environ.get("CONSUL_HTTP_SSL", "").lower() in ("1", "t", "true")
        or os.environ.get("CONSUL_HTTP_ADDR", "").strip().rstrip("/").lower() == f"https://{server.lower()}"
    )
    return f"{'https' if secure else 'http'}://{server}"


def _tls_context() -> ssl.SSLContext:
    """Create a TLS context from the ``CONSUL_…`` certificate variables. Raises InventoryError."""
    ca_file, ca_folder, certificate, key = (
        os.environ.get(f"CONSUL_{name}") or None for name in ("CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY")
    )
    variables = "CONSUL_CACERT or CONSUL_CAPATH"  # the ones to blame if the next step fails
    try:
        context = client_context(ca_file, ca_folder)
        variables = "CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY"
        if certificate:
            # The empty password keeps OpenSSL from prompting for that of an encrypted key.
            context.load_cert_chain(certificate, key, password="")
    except OSError as error:
        raise InventoryError(f"the PEM files in {variables} cannot be loaded: {error.strerror}") from None
    return context


def _get(address: str, path: str, query: Sequence[tuple[str, str]], token: str) -> tuple[Any, bool]:
    """Query Consul's API; return the JSON response and whether ACLs filtered it.

    Overload and leader elections are retried. Raises InventoryError.
    """
    base = _base_url(address)
    url = f"{base.rstrip('/')}{path}?{urlencode([*query, ('consistent', '')])}"
    headers = {"X-Consul-Token": token} if token else {}
    tls = [urllib.request.HTTPSHandler(context=_tls_context())] if base.startswith("https:") else []
    opener = urllib.request.build_opener(_NoRedirects, *tls)
    for delay_s in _retry_delays():  # the delay is None for the last attempt
        try:
            with opener.open(urllib.request.Request(url, headers=headers), timeout=TIMEOUT_S) as response:
                return json.loads(input_files.read_stream(response)), response.headers.get(FILTERED) == "true"
        except urllib.error.HTTPError as error:
            detail = _redacted_body(error)
            is_transient = error.code in (429, 503) or "No cluster leader" in detail
            if delay_s is not None and is_transient:
                time.sleep(delay_s)
                continue
            raise InventoryError(_http_error_message(error.code, detail, bool(token))) from None
        except (OSError, http.client.HTTPException) as error:
            reason = getattr(error, "reason", None) or error
            raise InventoryError(REGISTRY.text(f"the server does not respond: {reason}")) from None
        except ValueError, RecursionError:
            raise InventoryError("the server does not look like Consul: its response is not JSON") from None
    raise AssertionError("unreachable: the last attempt returns or raises")


def _redacted_body(error: urllib.error.HTTPError) -> str:
    """Return the start of an HTTP error's body on one line, with known secrets redacted."""
    # Read more than is shown, so that a secret that straddles the limit is recognized too.
    body = error.read(2000).decode(errors="replace")
    return " ".join(REGISTRY.text(body, limit=1000).split())


def _retry_delays() -> Iterator[float | None]:
    """Yield the delay after each attempt, and None after the last."""
    yield from [AGAIN_S] * (TRIES - 1)
    yield None


def _http_error_message(code: int, detail: str, has_token: bool) -> str:
    """Describe an HTTP error response, with a remedy if one is known."""
    if code == 403:
        remedy = "this token needs service:read and node:read" if has_token else "add token: {env: NAME}"
        return f"access denied ({detail}): {remedy}"
    if "No path to datacenter" in detail:
        return f"unknown datacenter ({detail})"
    if 300 <= code < 400:
        return (
            f"the server redirects (HTTP {code}), and redirects are not followed: use Consul's direct address"
        )
    return f"the server returned HTTP {code}: {detail or 'empty response'}"
