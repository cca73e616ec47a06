"""All kinds of event, derived from their declarations in this package."""

from collections.abc import Mapping
from typing import Any, Union, get_args

from runner.records.events import calls, comparisons, evidence, log_kinds, nodes, observations, run, workloads


def kinds(*declarations: Any) -> tuple[str, ...]:
    """Return the kinds of event, such as ``"sample"``, that event classes or unions of them declare.

    A class declares its kind in the annotation ``event: NotRequired[Literal["sample"]]``. Types without an
    ``event`` field are skipped.
    """
    event_kinds = []
    for declaration in declarations:
        event_classes = get_args(declaration) or [declaration]  # a union's members, or the class itself
        for event_class in event_classes:
            annotation = getattr(event_class, "__annotations__", {}).get("event")
            if annotation:
                literal = get_args(annotation)[0]
                event_kinds.append(get_args(literal)[0])
    return tuple(event_kinds)


EVENTS: Mapping[str, Any] = {
    kind: declared
    for module in (run, nodes, observations, evidence, workloads, comparisons, calls, log_kinds)
    for declared in vars(module).values()
    for kind in (kinds(declared) if isinstance(declared, type) else ())
}
"""Kind → its ``TypedDict``."""
JournalEvent: Any = Union[tuple(EVENTS.values())]  # noqa: UP007


def typed(record: Mapping[str, Any]) -> Any:
    """Treat a decoded line as an event. Nothing is validated, so that judging stays fast."""
    return record
