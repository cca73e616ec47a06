"""DNS failure: the selected nodes cannot resolve specific host names."""

from __future__ import annotations

import ipaddress
import re
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from faults.fault import Fault, Hit
from faults.fields import Targets, as_list, format_value, problem
from faults.model import NetworkModel

_LABEL = r"[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
HOST = rf"{_LABEL}(?:\.{_LABEL})*\.?"
MAX_NAME_LENGTH = 253


def _parse_host(value: Any) -> str:
    """Return a host name in lower case without a trailing dot, or raise a validation error."""
    if isinstance(value, str) and not _is_address(value):
        if re.fullmatch(HOST, value) and len(value) <= MAX_NAME_LENGTH:
            return value.lower().removesuffix(".")
        if "*" in value:
            raise problem(
                "hosts",
                "{v}: wildcards are not supported: list each host name, without '*'",
                v=format_value(value),
            )
        if "/" in value or ":" in value:
            raise problem(
                "hosts",
                "{v} is not a host name: omit the scheme, port and path, as in api.example.com",
                v=format_value(value),
            )
    if isinstance(value, str) and _is_address(value):
        raise problem(
            "hosts",
            "{v} is an IP address, which needs no DNS lookup: give a host name, or use the 'cut' fault",
            v=format_value(value),
        )
    raise problem(
        "hosts", "{v} is not a host name: write a name such as api.example.com", v=format_value(value)
    )


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text.strip("[]"))
    except ValueError:
        return False
    return True


_ITEM = {
    "type": "string",
    "pattern": f"^{HOST}$",
    "maxLength": MAX_NAME_LENGTH + 1,
    "examples": ["api.example.com"],
}
HostsField = Annotated[
    tuple[Annotated[str, BeforeValidator(_parse_host)], ...],
    BeforeValidator(as_list),
    AfterValidator(lambda hosts: tuple(dict.fromkeys(hosts))),
    Field(min_length=1),
    WithJsonSchema({"anyOf": [_ITEM, {"type": "array", "items": _ITEM, "minItems": 1}]}),
]


class Dns(Fault, Targets, kind="dns"):
    """Makes DNS lookups of specific host names fail on the targets.

    Other names, cached results and open connections are not affected.
    """

    fail: HostsField
    """Host names that fail to resolve. Whole names are matched, ignoring case."""

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Make the host names unresolvable for the targets."""
        return model.with_unresolved(hit.targets(), self.fail)

    def claims(self) -> frozenset[str]:
        """Require evidence that the names fail to resolve."""
        return frozenset({"dns"})
