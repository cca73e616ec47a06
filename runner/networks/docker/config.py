"""Scenario syntax for ``driver: docker``: its settings and container groups."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Self

from pydantic import Field, field_validator, model_validator

from faults.fields import Values, problem
from runner.networks.config import Agent, DiscoveredGroup, DriverKeys, GroupProblem, MetadataSource, Text


class ContainerFind(Values):
    """The selector of a container group. Set exactly one of 'service', 'labels' and 'name'."""

    service: Text | Annotated[list[Text], Field(min_length=1)] | None = None
    """Compose service name, or a list of them. Requires ``project`` in the network."""
    labels: Annotated[dict[str, Text], Field(min_length=1)] | None = None
    """Labels that a container must all have."""
    name: Text | None = None
    """Container name, or service name in an ``enclave``. A trailing ``*`` matches a prefix: ``chain-*``."""


class Containers(DiscoveredGroup):
    """A group of existing containers (``driver: docker``), discovered before the run is planned.

    Example: ``{group: validators, find: {service: validator}, zone: {label: zone}}``.
    """

    one, example, starred = "container", "{service: validator}", "name"

    find: ContainerFind
    """Selector for the containers: by Compose ``service``, ``labels`` or ``name``."""
    data: Text | None = None
    """Each node's data directory on this machine, such as ``chain/$name``."""
    log: Text | None = None
    """Each node's log file on this machine. Default: the container's output."""

    def wrong(self, network: Mapping[str, Any]) -> Iterator[GroupProblem]:
        """Yield the group's conflicts, within itself and with the ``network`` settings."""
        selector_keys = self.ways()  # the keys of ``find`` that are set
        if len(selector_keys) != 1:
            yield GroupProblem(
                f"'find' needs exactly one of {', '.join(ContainerFind.model_fields)}", ("find",)
            )
        if self.find.service is not None and "project" not in network:
            text = "'service' requires a Compose project: set it in the network, such as project: devnet"
            yield GroupProblem(text, ("find", "service"))
        if "enclave" in network and "deploy" in network:
            yield GroupProblem(
                "'enclave' selects existing containers: remove it, or remove 'deploy'", ("find",)
            )
        for key, source in (("zone", self.zone), ("stake", self.stake)):
            if isinstance(source, MetadataSource) and source.label is None and source.annotation is not None:
                yield GroupProblem("containers have no annotations: use 'label'", (key, "annotation"))


class DockerSettings(DriverKeys):
    """``driver: docker`` attaches to existing containers (see 'containers')."""

    groups = Containers
    stays_down = (
        "{who} cannot be restarted: Docker removes a container started with --rm when it "
        "exits; use 'isolate' or 'pause'"
    )
    allows_external_restart = False

    project: Text | None = None
    """Compose project that the containers belong to."""
    engine: Annotated[str, Field(pattern=r"^(?:unix|tcp)://\S+$")] | None = None
    """Docker endpoint (``unix://…`` or ``tcp://…``). Default: the endpoint of the ``docker`` CLI."""
    agent: Agent | None = None
    """Settings for running the agent in a container. By default, it runs on this machine."""
    enclave: Text | None = None
    """Name of the Kurtosis enclave that the containers belong to. Nodes are named after its services."""

    @model_validator(mode="after")
    def _has_one_scope(self) -> Self:
        if self.project is not None and self.enclave is not None:
            raise problem("scope", "containers belong to a Compose 'project' or to an 'enclave': remove one")
        return self

    @field_validator("agent")
    @classmethod
    def _has_no_namespace(cls, agent: Agent | None) -> Agent | None:
        if agent is not None and agent.namespace is not None:
            raise problem("namespace", "'agent.namespace' applies only to driver kubernetes: remove it")
        return agent
