"""A Kubernetes API client that uses plain JSON and reports errors as one line with a remedy.

The ``kubernetes`` package handles connections and authentication. Its model classes are avoided, because they
dominate the run time with thousands of pods. Each request specifies a verb, kind and namespace, so errors can
name the missing RBAC permission.
"""

from __future__ import annotations

import json
import socket
import ssl
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import quote, urlencode

from runner.networks.base import NetworkError
from runner.networks.kubernetes.formatting import strip_errno
from runner.networks.kubernetes.kubeconfig import configuration, location
from runner.networks.kubernetes.retry import Backoff
from runner.tls_context import client_context

RIGHTS_ADVICE = "'seatrial kube plan-rights --help' shows how to print the required manifests"
PAGE = 500
CONNECT_WITHIN_S = 5.0
READ_TIMEOUT_S = 30.0

Json = dict[str, Any]


@dataclass(frozen=True)
class Kind:
    """A resource type, named as in API paths and RBAC rules; ``group`` is empty for the core API."""

    plural: str
    group: str = ""
    version: str = "v1"

    @property
    def base(self) -> str:
        """The API path prefix."""
        return f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"


PODS, NODES, NAMESPACES = Kind("pods"), Kind("nodes"), Kind("namespaces")
JOBS, LEASES = Kind("jobs", "batch"), Kind("leases", "coordination.k8s.io")
EVENTS, SECRETS, SERVICE_ACCOUNTS = Kind("events"), Kind("secrets"), Kind("serviceaccounts")
CLAIMS, LOGS = Kind("persistentvolumeclaims"), Kind("pods/log")
REVIEWS = Kind("selfsubjectaccessreviews", "authorization.k8s.io")
_METHODS = {"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE"}


class Unreachable(NetworkError):
    """The API server did not respond; the failure may be temporary."""


class ApiError(NetworkError):
    """The API server answered with an error; ``status`` is its HTTP code."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status


class Cluster:
    """A thread-safe client for one cluster and user.

    ``context`` names a kubeconfig context (see ``kubeconfig``). In a pod without a kubeconfig it may be
    empty, which selects the service account. An unknown context raises NetworkError listing the available
    ones.
    """

    def __init__(self, context: str) -> None:
        self.context = context or "in-cluster"
        self._config = configuration(context)
        self.server = str(self._config.host)
        self.origin = {"context": context, "kubeconfig": location()}
        """The settings with which another process can connect in the same way."""
        self.requests = 0
        """The number of requests sent, for measurements."""
        from kubernetes.client.rest import RESTClientObject

        self._http = RESTClientObject(self._config).pool_manager
        if self._config.verify_ssl and self._config.ssl_ca_cert:
            try:
                self._http.connection_pool_kw["ssl_context"] = client_context(self._config.ssl_ca_cert)
            except OSError as error:
                raise self._unreachable_error(error) from None

    # -- objects

    def get(self, kind: Kind, name: str, namespace: str = "") -> Json:
        """Fetch one object from the Kubernetes API."""
        return self._request_json("get", kind, namespace, name)

    def find(self, kind: Kind, name: str, namespace: str = "") -> Json | None:
        """Fetch one object, or return None if it does not exist."""
        try:
            return self.get(kind, name, namespace)
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def list(self, kind: Kind, namespace: str = "", labels: str = "") -> tuple[list[Json], str]:
        """Return all matching objects, using pagination, and the resource version to watch from."""
        query = {"limit": str(PAGE), **({"labelSelector": labels} if labels else {})}
        items: list[Json] = []
        while True:
            page = self._request_json("list", kind, namespace, query=query)
            items += page.get("items", ())
            continue_token = page["metadata"].get("continue")
            if not continue_token:
                return items, str(page["metadata"].get("resourceVersion", ""))
            query["continue"] = continue_token

    def create(
        self, kind: Kind, body: Json, namespace: str = "", *, dry: bool = False, strict: bool = False
    ) -> Json:
        """Create an object and return the server's version.

        ``dry`` requests a dry run. ``strict`` rejects unknown fields, which are otherwise dropped.
        """
        query = {**({"dryRun": "All"} if dry else {}), **({"fieldValidation": "Strict"} if strict else {})}
        return self._request_json("create", kind, namespace, query=query, body=body)

    def update(self, kind: Kind, body: Json, namespace: str = "") -> Json:
        """Replace an object. Raises ApiError with status 409 if its resource version is stale."""
        return self._request_json("update", kind, namespace, body["metadata"]["name"], body=body)

    def patch(self, kind: Kind, name: str, changes: Json, namespace: str = "") -> None:
        """Apply a strategic merge patch."""
        self._request_json("patch", kind, namespace, name, body=changes)

    def delete(self, kind: Kind, name: str, namespace: str = "", **options: Any) -> None:
        """Delete an object, ignoring 404 Not Found."""
        try:
            self._request_json("delete", kind, namespace, name, body=options or None)
        except ApiError as error:
            if error.status != 404:
                raise

    def renew(self, pod: str, namespace: str) -> None:
        """Delete a pod so that its controller creates a replacement.

        Never force-delete (a grace period of 0 s, which may also be the pod's default). The API server would
        drop the pod immediately, and a StatefulSet would start the replacement while the old pod might still
        run, indefinitely so on an unreachable host. Two validators would then sign with the same key. With 1
        s, the smallest graceful value, the name is released only after the kubelet has stopped the pod.
        """
        self.delete(PODS, pod, namespace, gracePeriodSeconds=1)

    def watch(self, kind: Kind, namespace: str, labels: str, version: str, within_s: float) -> Iterator[Json]:
        """Yield watch events after ``version`` for at most ``within_s``.

        Raises ApiError with status 410 if the version has expired; the caller must then list again.
        """
        query = {
            "watch": "true",
            "resourceVersion": version,
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(int(within_s)),
            **({"labelSelector": labels} if labels else {}),
        }
        response = self._send(
            "watch", kind, namespace, name="", query=query, body=None, within_s=within_s + CONNECT_WITHIN_S
        )
        try:
            yield from self._read_watch_events(response, kind, namespace)
        finally:
            response.close()

    def _read_watch_events(self, response: Any, kind: Kind, namespace: str) -> Iterator[Json]:
        """Yield the events of a watch response, one per line. Raises ApiError and Unreachable."""
        import urllib3

        partial_line = b""
        try:
            for data in response.stream(1 << 16):
                *lines, partial_line = (partial_line + data).split(b"\n")
                for line in filter(None, lines):
                    change = json.loads(line)
                    if change["type"] == "ERROR":
                        code = int(change["object"].get("code", 0))
                        raise self._api_error("watch", kind, namespace, name="", status=code, body=line)
                    yield change
        except urllib3.exceptions.HTTPError as error:
            raise Unreachable(f"the API watch on {kind.plural} was interrupted: {error}") from None

    def about(self) -> tuple[str, datetime]:
        """Return the API server's version and time (1 s resolution), a clock all clients share."""
        response = self._send(
            "get",
            Kind("version"),
            namespace="",
            name="",
            query={},
            body=None,
            within_s=READ_TIMEOUT_S,
            path="/version",
        )
        info = json.loads(response.data)
        return str(info.get("gitVersion")), parsedate_to_datetime(response.headers["Date"])

    # -- streams

    def log(
        self, namespace: str, pod: str, container: str, *, previous: bool = False, lines: int = 0
    ) -> Iterator[bytes]:
        """Yield a container's output in chunks; with ``lines``, only that many last lines."""
        import urllib3

        query = {"container": container, "previous": str(previous).lower()}
        query |= {"tailLines": str(lines)} if lines else {}
        path = f"{PODS.base}/namespaces/{quote(namespace)}/pods/{quote(pod)}/log"
        try:
            response = self._send(
                "get", LOGS, namespace, pod, query, body=None, within_s=READ_TIMEOUT_S, path=path
            )
            yield from response.stream()
        except urllib3.exceptions.HTTPError as error:
            raise self._unreachable_error(error) from None

    def execute(self, namespace: str, pod: str, argv: Sequence[str], container: str = "") -> socket.socket:
        """Start a command in a pod, and return the socket of its exec WebSocket.

        Channels 0 to 3 carry stdin, stdout, stderr and the exit status. Raises ApiError and Unreachable.
        """
        from kubernetes.stream.ws_client import create_websocket
        from websocket import WebSocketBadStatusException, WebSocketException

        parameters = [("command", argument) for argument in argv]
        if container:
            parameters.append(("container", container))
        query = urlencode([*parameters, ("stdin", "true"), ("stdout", "true"), ("stderr", "true")])
        path = f"/api/v1/namespaces/{quote(namespace)}/pods/{quote(pod)}/exec?{query}"
        url = "ws" + self._config.host.removeprefix("http") + path  # http → ws, https → wss
        # Starting a command has side effects, so it is retried like a write.
        backoff = Backoff(reads=False)
        while True:
            self.requests += 1
            try:
                sock: socket.socket = create_websocket(self._config, url, self._headers()).sock
                return sock
            except WebSocketBadStatusException as error:
                status, body = error.status_code, error.resp_body or b""
                if not backoff.wait(status, (error.resp_headers or {}).get("retry-after")):
                    kind = Kind("pods/exec")
                    refused = self._api_error(
                        "create", kind, namespace, pod, status, body, backoff.error_suffix
                    )
                    raise refused from None
            except (WebSocketException, OSError) as error:
                raise self._unreachable_error(error) from None

    # -- requests

    def _request_json(
        self,
        verb: str,
        kind: Kind,
        namespace: str = "",
        name: str = "",
        *,
        query: Mapping[str, str] | None = None,
        body: Json | None = None,
    ) -> Json:
        """Send a request and return its parsed JSON response. Raises ApiError and Unreachable."""
        response = self._send(verb, kind, namespace, name, query or {}, body, READ_TIMEOUT_S)
        import urllib3

        try:
            payload: Json = json.loads(response.data)
            return payload
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable_error(error) from None

    def _send(
        self,
        verb: str,
        kind: Kind,
        namespace: str,
        name: str,
        query: Mapping[str, str],
        body: Json | None,
        within_s: float,
        path: str = "",
    ) -> Any:
        """Send an API request, retrying per ``Backoff``, and return the successful response unread.

        ``verb`` is the RBAC verb. Without a ``path``, the object's standard path is used. Raises ApiError and
        Unreachable.
        """
        if not path:
            scope = f"/namespaces/{quote(namespace)}" if namespace and kind != NAMESPACES else ""
            path = f"{kind.base}{scope}/{kind.plural}" + (f"/{quote(name)}" if name else "")
        url = self._config.host + path + (f"?{urlencode(query)}" if query else "")
        backoff = Backoff(reads=verb not in _METHODS)  # ``_METHODS`` lists only the verbs that write
        while True:
            response = self._request(_METHODS.get(verb, "GET"), url, body, within_s)
            if response.status < 400:
                return response
            error_body = response.data
            if not backoff.wait(response.status, response.headers.get("Retry-After")):
                raise self._api_error(
                    verb, kind, namespace, name, response.status, error_body, backoff.error_suffix
                )

    def _request(self, method: str, url: str, body: Json | None, within_s: float) -> Any:
        """Send one HTTP request, retrying only a failed connection attempt. Raises Unreachable."""
        import urllib3

        self.requests += 1
        content = "strategic-merge-patch+json" if method == "PATCH" else "json"
        try:
            response = self._http.request(
                method,
                url,
                headers={"Content-Type": f"application/{content}", **self._headers()},
                body=None if body is None else json.dumps(body, default=str),
                timeout=urllib3.Timeout(connect=CONNECT_WITHIN_S, read=within_s),
                retries=urllib3.Retry(
                    total=2,
                    connect=1,
                    read=0,
                    redirect=0,
                    status=0,
                    other=0,
                    respect_retry_after_header=False,
                ),
                preload_content=False,
            )
            if response.status >= 400:
                response.read(cache_content=True)  # reading the error body can fail too
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable_error(error) from None
        return response

    def _headers(self) -> dict[str, str]:
        """Return the authentication headers, refreshing tokens from credential plugins."""
        # Each setting is a credential in OpenAPI form: ``in`` says where it goes, and ``key`` is its name.
        settings = self._config.auth_settings().values()
        return {
            setting["key"]: setting["value"]
            for setting in settings
            if setting["in"] == "header" and setting["value"]
        }

    # -- error messages

    def _api_error(
        self, verb: str, kind: Kind, namespace: str, name: str, status: int, body: bytes, suffix: str = ""
    ) -> ApiError:
        """Convert an error response to an ApiError, with a remedy for failed authentication or RBAC."""
        try:
            detail = str(json.loads(body)["message"])
        except ValueError, KeyError, TypeError:
            detail = body.decode(errors="replace")[:300] or f"status {status}"
        scope = f" in namespace '{namespace}'" if namespace else ""
        if status == 401:
            text = f"context '{self.context}': authentication failed: log in to the cluster again"
            return ApiError(text, status)
        if status == 403 and "is forbidden: User" in detail:
            text = f"no permission to {verb} {kind.plural}{scope}"
            detail = detail.partition("is forbidden: ")[2]
            return ApiError(f"{text} ({detail}): {RIGHTS_ADVICE}", status)
        resource = f"{kind.plural}{f' {name}' if name else ''}{scope}"
        return ApiError(f"the cluster refused to {verb} {resource}: {detail}{suffix}", status)

    def _unreachable_error(self, error: Exception) -> Unreachable:
        """Convert a connection error to Unreachable, described by its innermost cause."""
        # urllib3 nests an error's cause in ``reason``. Follow that chain, but stop at an OSError.
        reason: Any = error
        while getattr(reason, "reason", None) is not None and not isinstance(reason, OSError):
            reason = reason.reason
        # Prefer the OS's own text, then the last part of the message, then the exception's type.
        is_os_error = isinstance(reason, OSError) and not isinstance(reason, ssl.SSLError)
        os_text = reason.strerror if is_os_error else None
        detail = os_text or str(reason).rpartition(": ")[2] or type(reason).__name__
        return Unreachable(
            f"cannot reach the API server at {self._config.host} "
            f"(context '{self.context}'): {strip_errno(detail)}"
        )
