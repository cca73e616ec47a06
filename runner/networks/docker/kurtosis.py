"""The services of a Kurtosis enclave, read from the names and labels of their containers."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from runner.networks.base import Missing
from runner.networks.discovery import PORT_LABEL
from runner.networks.docker.engine import Container, DockerEngine

_PREFIX = "com.kurtosistech."
ENCLAVE, _KIND, _PORTS, _CUSTOM = (
    _PREFIX + key for key in ("enclave-name", "container-type", "ports", "custom.")
)
_CLIENT_TYPE, _NODE_INDEX = "ethereum-package.client-type", "ethereum-package.node-index"
_INTERNAL = ("traefik.", "kurtosis_")
_UUID = re.compile(r"--[0-9a-f]{32}$")
_CLIENT = re.compile(r"(?:el|cl|vc|signer)-0*([0-9]{1,9})-")
_TCP_PORT = re.compile(r"([a-z][a-z0-9_-]*):([0-9]{1,5})/TCP(?:/.*)?")


def services(engine: DockerEngine, enclave: str) -> list[Container]:
    """Return the containers of an enclave's services, with their port labels and unprefixed custom labels.

    Raises Missing if the enclave has none, and NetworkError.
    """
    all_containers = [
        container
        for container in engine.containers([ENCLAVE])
        if container.labels.get(_KIND, "user-service") == "user-service"
    ]
    containers = [
        replace(container, labels=_labels(container))
        for container in all_containers
        if container.labels[ENCLAVE] == enclave
    ]
    if not containers:
        other_enclaves = ", ".join(sorted({container.labels[ENCLAVE] for container in all_containers}))
        remedy = (
            f"available: {other_enclaves}"
            if other_enclaves
            else "check 'kurtosis enclave ls', and the network's 'engine'"
        )
        # Older versions label only the enclave's network with its name.
        remedy += " (enclaves made by Kurtosis before 1.19 are not supported)"
        raise Missing(
            f"the Docker engine has no service of the Kurtosis enclave '{enclave}'; {remedy}", key="enclave"
        )
    return containers


def service_name(container: str) -> str:
    """Return a container's name without the UUID, which differs in each enclave."""
    return _UUID.sub("", container)


def _port_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return a label for each TCP port of a service. Port names get underscores for hyphens."""
    matches = (_TCP_PORT.fullmatch(entry) for entry in labels.get(_PORTS, "").split(","))
    return {PORT_LABEL + match[1].replace("-", "_"): match[2] for match in matches if match}


def _labels(container: Container) -> dict[str, str]:
    """Return a service's labels, plus its port labels and its custom labels without Kurtosis's prefix."""
    labels = {key: value for key, value in container.labels.items() if not key.startswith(_INTERNAL)}
    # ethereum-package numbers validator clients and signers among themselves, so after a participant without
    # one the label names the wrong participant. The service name has the right number.
    if _CUSTOM + _CLIENT_TYPE in labels and (client := _CLIENT.match(container.name)):
        labels[_CUSTOM + _NODE_INDEX] = client[1]
    custom = {key.removeprefix(_CUSTOM): value for key, value in labels.items() if key.startswith(_CUSTOM)}
    return labels | _port_labels(labels) | custom
