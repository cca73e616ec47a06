"""Runs a container's ``preStop`` hook, for a stop that the kubelet cannot be made to perform."""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.exec_stream import exchange

Execute = Callable[[Sequence[str]], socket.socket]
_HTTP_GET = """
import http.client, json, ssl, sys
hook = json.loads(sys.argv[1])
if hook.get("scheme") == "HTTPS":
    client = http.client.HTTPSConnection(hook["host"], hook["port"], context=ssl._create_unverified_context())
else:
    client = http.client.HTTPConnection(hook["host"], hook["port"])
headers = {header["name"]: header["value"] for header in hook.get("httpHeaders", ())}
client.request("GET", "/" + hook.get("path", "").lstrip("/"), headers=headers)
client.getresponse().read()
"""


def run_hook(
    container: Json, address: str, *, in_container: Execute, on_host: Execute, within_s: float
) -> None:
    """Run the hook of a container's specification. Raises NetworkError if it cannot be started."""
    hook = container["lifecycle"]["preStop"]
    with suppress(ValueError):  # the kubelet, too, goes on after a hook has failed
        if "exec" in hook:
            exchange(in_container(hook["exec"]["command"]), within_s=within_s)
        elif "sleep" in hook:
            time.sleep(min(hook["sleep"]["seconds"], within_s))
        elif request := hook.get("httpGet"):
            ports = {port.get("name"): port["containerPort"] for port in container.get("ports", ())}
            request = {"host": address, **request, "port": ports.get(request["port"], request["port"])}
            exchange(on_host(["python3", "-c", _HTTP_GET, json.dumps(request)]), within_s=within_s)
