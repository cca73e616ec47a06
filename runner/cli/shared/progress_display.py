"""Progress display: the live view on a terminal, plain lines elsewhere, nothing with ``--quiet``."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from runner.cli.shared import console
from runner.reports.progress import ProgressReporter

if TYPE_CHECKING:
    from runner.scenario.model import Scenario

Listener = Callable[[Mapping[str, Any]], None]


@contextmanager
def show_progress(
    scenario: Scenario, *, quiet: bool = False, color: bool = True, live: bool = True
) -> Iterator[Listener]:
    """Yield a listener that shows events on stderr; without ``live``, always as plain lines.

    A display error never affects the trial: it is reported once and disables the display.
    """
    if quiet:
        yield lambda event: None
    elif live and console.is_terminal(sys.stderr):
        from runner.reports.live_view import LiveView

        with LiveView(sys.stderr, color=color) as view:
            yield _guarded(_with_status_events(scenario, view.feed))
    else:
        yield _guarded(_with_status_events(scenario, _line_printer(color)))


def _with_status_events(scenario: Scenario, show: Listener) -> Listener:
    """Wrap an event listener so that it also gets the expectations' status periodically (``standing``)."""
    from runner.reports.expectation_status import ExpectationStatus

    tracker = ExpectationStatus(scenario)

    def listen(event: Mapping[str, Any]) -> None:
        show(event)
        if (status_event := tracker.feed(event)) is not None:
            show(status_event)

    return listen


def _line_printer(color: bool) -> Listener:
    """Return a listener that prints events as plain lines on stderr."""
    reporter, paint = ProgressReporter(), console.paint(sys.stderr, wanted=color)

    def print_event(event: Mapping[str, Any]) -> None:
        for line in reporter.feed(event):
            console.note(line.show(paint))

    return print_event


def _guarded(show: Listener) -> Listener:
    """Wrap a listener so that its first exception is reported and disables it."""
    broken = False

    def listen(event: Mapping[str, Any]) -> None:
        nonlocal broken
        if broken:
            return
        try:
            show(event)
        except Exception as error:
            broken = True
            console.note(
                f"seatrial: the progress display failed and is now off ({type(error).__name__}: {error})"
            )

    return listen
