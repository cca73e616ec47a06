"""Scenario syntax for ``driver: ssh``: its settings and inventory sources."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar, Literal

from pydantic import AfterValidator, BeforeValidator, Field

from faults.fields import Values, problem
from runner.networks.config import DriverKeys, Text
from runner.networks.inventory.host import Host, UserField
from runner.networks.secret_fields import SecretFields
from runner.urls import split_url


def _by_name(value: Any) -> Any:
    """Expand the shorthand of a plain string to ``{name: …}``."""
    return {"name": value} if isinstance(value, str) else value


def _by_path(value: Any) -> Any:
    """Expand the shorthand of a plain string to ``{path: …}``."""
    return {"path": value} if isinstance(value, str) else value


def _plain_address(text: str) -> str:
    """Reject a Consul address with credentials, a malformed port, or a scheme other than HTTP and HTTPS."""
    if "@" in text or (("://" in text) and not text.startswith(("http://", "https://"))):
        raise problem(
            "address", "'{v}' is not a valid Consul address: write https://consul.example.org:8501", v=text
        )
    split_url(text if "://" in text else f"//{text}")
    return text


HostField = Annotated[Host, BeforeValidator(_by_name, json_schema_input_type=str | Host)]


class TerraformState(Values):
    """A Terraform or OpenTofu state to read hosts from.

    The machine types of common providers are recognized (``runner/networks/inventory/machines.yaml``), and
    public addresses are preferred, including an attached ``aws_eip``. For other types, set ``resources`` and
    ``address``.

    A group's ``host`` can select tags, labels (``role=validator``), modules (``module.eu`` or
    ``module.eu["a"]``) and resources (``aws_instance.node``).
    """

    path: Text
    """File with the output of ``terraform show -json``."""
    resources: Annotated[list[Text], Field(min_length=1)] | None = None
    """Resource addresses to use as machines, such as ``module.eu.*``. Default: all known machine types."""
    address: Text | None = None
    """Attribute that holds a machine's address, such as ``network.0.ip``."""
    name: Text | None = None
    """Attribute that holds a machine's name, such as ``tags.Name``. An ``allow`` pattern that matches no such
    name is matched against the default names."""
    zone: Text | None = None
    """Attribute that holds a machine's zone."""
    user: UserField | None = None
    """User name for the SSH login."""


class ConsulService(Values):
    """A Consul service whose nodes are used as hosts."""

    address: Annotated[Text, AfterValidator(_plain_address)]
    """Address of Consul's HTTP API, such as ``https://consul:8501``. TLS follows this address and the
    variables ``CONSUL_HTTP_SSL``, ``CONSUL_CACERT``, ``CONSUL_CAPATH``, ``CONSUL_CLIENT_CERT`` and
    ``CONSUL_CLIENT_KEY``."""
    service: Text
    """Name of the service in the catalog."""
    datacenter: Text | Annotated[list[Text], Field(min_length=1)] | None = None
    """Datacenter or list of datacenters to query. Default: that of the Consul agent."""
    tags: list[Text] = Field(default_factory=list)
    """Tags that a service instance must all have."""
    health: Literal["any", "warning", "passing"] = "any"
    """Minimum health of an instance: ``any``, ``warning`` or ``passing``."""
    token: SecretFields | None = None
    """ACL token, as ``{env: NAME}`` or ``{file: PATH}``. Sent only to the address in CONSUL_HTTP_ADDR."""
    zone: Text | None = None
    """Metadata key that holds a node's zone. By default, the zone is the datacenter."""
    tagged_address: Text | None = None
    """Tagged address, such as ``wan``, to use instead of the node's main address."""
    user: UserField | None = None
    """User name for the SSH login."""


class SshSettings(DriverKeys):
    """``driver: ssh`` attaches to existing processes on remote hosts (see 'nodes').

    The hosts come from ``inventory``, ``terraform`` or ``consul``. The last two also require ``allow``.
    """

    required_keys: ClassVar[Mapping[str, str]] = {
        "inventory": "a list of hosts, such as inventory: [chain-1, chain-2], or an Ansible inventory file"
    }
    alternative_keys: ClassVar[Mapping[str, tuple[str, ...]]] = {"inventory": ("terraform", "consul")}
    where = "on these hosts"

    inventory: Annotated[list[HostField], Field(min_length=1)] | Text | None = None
    """List of hosts, or the path of an Ansible inventory: a file, a directory, or the saved output of
    ``ansible-inventory --list``. Except for saved output, ``ansible-inventory`` must be installed. It reads
    encrypted files with ``ANSIBLE_VAULT_PASSWORD_FILE``. Playbook variables are not read, and ``ansible.cfg``
    applies only if ``ANSIBLE_CONFIG`` names it. Hosts are ordered group by group, as in Ansible's output."""
    terraform: (
        Annotated[TerraformState, BeforeValidator(_by_path, json_schema_input_type=str | TerraformState)]
        | None
    ) = None
    """Terraform or OpenTofu state to read the hosts from: ``terraform: state.json``."""
    consul: ConsulService | None = None
    """Consul service to read the hosts from: ``consul: {address: …, service: …}``."""
    allow: Annotated[list[Text], Field(min_length=1)] | None = None
    """Name patterns of the Terraform or Consul hosts that faults may target: ``[testnet-*]``."""
    ssh_config: Text | None = None
    """SSH configuration file to use instead of ``~/.ssh/config``."""
