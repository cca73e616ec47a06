"""A Chaos Toolkit control that records its calls."""

from pathlib import Path


def configure_control(label, configuration):
    _note(configuration, f"{label} configured")


def before_activity_control(context, label, configuration):
    _note(configuration, f"{label} before {context['name']}")


def after_activity_control(context, label, configuration, state):
    _note(configuration, f"{label} after {context['name']}: {state['status']}")


def _note(configuration, text):
    with Path(configuration["notes"]).open("a") as notes:
        notes.write(f"{text}\n")
