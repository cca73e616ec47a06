"""``--export``: streams trial events to monitoring systems, without delaying or failing a trial."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from runner.api.errors import InputError
from runner.api.output import warn

if TYPE_CHECKING:
    from runner.campaigns.trials.trial_processes import EventCallback
    from runner.exporters.dispatcher import Exports


def validate_targets(export: Sequence[str], *, json: bool = False) -> None:
    """Raise InputError if an export target is invalid."""
    if not export:
        return
    from runner.exporters.exporter import BadTarget
    from runner.exporters.targets import exporter_of, label

    for text in export:
        try:
            exporter_of(text)
        except BadTarget as error:
            raise InputError(f"--export {label(text)}: {error}") from None
    if json and "ecs:-" in export:
        raise InputError(
            "--json and --export ecs:- both write to standard output: name a file for one of them"
        )


@contextmanager
def open_exports(export: Sequence[str], events: int | None = None) -> Iterator[Exports | None]:
    """Open the export targets, and report undelivered events on exit.

    ``events`` is a file descriptor for sending events to the parent process instead.
    """
    if not export and events is None:
        yield None
        return
    from runner.exporters.dispatcher import Exports

    exports = Exports(export) if events is None else Exports.to_parent(events)
    try:
        yield exports
    finally:
        delivery_failures = exports.finish()
        # A subprocess prints none of them, because its parent takes the last stderr line as the error.
        if events is None:
            for text in delivery_failures:
                warn(text)


def event_callback(exports: Exports | None) -> EventCallback | None:
    """Return the callback for events from trial subprocesses, if exporting."""
    return exports.feed if exports else None


def outage_reporter(exports: Exports | None) -> Callable[[], None]:
    """Return a function that reports targets that failed or recovered since its last call."""
    failing: dict[str, str] = {}

    def report() -> None:
        unavailable = exports.unavailable_targets() if exports else {}
        for name in unavailable.keys() - failing.keys():
            warn(f"export to {name} is failing: {unavailable[name]}; trials continue")
        for name in failing.keys() - unavailable.keys():
            warn(f"export to {name} has recovered")
        failing.clear()
        failing.update(unavailable)

    return report
