"""All kinds of event, derived from their declarations in this package."""

from collections.abc import Mapping
from typing import Any, Union, get_args

from runner.records.events import evidence, nodes, observations, run, workloads


def kinds(*declarations: Any) -> tuple[str, ...]:
    """Return the ``event`` values of event classes, or of unions of them. Other types have none."""
    classes = (
        event_class
        for declaration in declarations
        for event_class in get_args(declaration) or [declaration]  # a union's members, or the class itself
    )
    fields = (getattr(event_class, "__annotations__", {}).get("event") for event_class in classes)
    # The field is ``NotRequired[Literal["kind"]]``, so it is unwrapped twice.
    return tuple(get_args(get_args(field)[0])[0] for field in fields if field)


EVENTS: Mapping[str, Any] = {
    kind: declared
    for module in (run, nodes, observations, evidence, workloads)
    for declared in vars(module).values()
    for kind in (kinds(declared) if isinstance(declared, type) else ())
}
"""Kind → its ``TypedDict``."""
JournalEvent: Any = Union[tuple(EVENTS.values())]  # noqa: UP007


def typed(record: Mapping[str, Any]) -> Any:
    """Treat a decoded line as an event. Nothing is validated, so that judging stays fast."""
    return record
