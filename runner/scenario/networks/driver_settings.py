"""Parsing of the driver-specific keys of ``network``.

Each driver defines the model for its own keys.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.networks.drivers import DRIVERS, driver_keys
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.networks.deploy import generated_settings
from runner.scenario.problems import Loc, misspelt


def setting_keys(driver: str | None) -> tuple[str, ...]:
    """Return the ``network`` keys that are specific to this driver."""
    return tuple(driver_keys(driver).model_fields) if driver is not None and driver in DRIVERS else ()


def drivers_with_key(key: str) -> list[str]:
    """Return the drivers that accept a key."""
    return [name for name in DRIVERS if key in setting_keys(name)]


def read_driver_settings(raw: Mapping[str, Any], loc: Loc, driver: str, context: Context) -> dict[str, Any]:
    """Parse a network's driver-specific keys into plain data.

    The driver's model lists its required keys in ``required_keys``, and the keys that can replace each in
    ``alternative_keys``.
    """
    settings_model = driver_keys(driver)
    field_names = tuple(settings_model.model_fields)
    present = {*raw, *generated_settings(raw)}
    for key, description in settings_model.required_keys.items():
        is_missing = present.isdisjoint((key, *settings_model.alternative_keys.get(key, ())))
        # A misspelt key is reported as an unknown key instead.
        if is_missing and not misspelt(key, raw, field_names):
            context.report.add(loc, f"'{key}' is missing in the network: {description}")
    # YAML reads a value such as 1.10 as the number 1.1, so restore the text that the user wrote. Lists are
    # left as parsed, because their items have fields that really are numbers.
    verbatim_keys = [name for name in field_names if not isinstance(raw.get(name), list)]
    settings = {name: raw[name] for name in field_names if name in raw}
    verbatim = restore_source_text(settings, loc, verbatim_keys, context)
    validated = validate_model(settings_model, verbatim, loc, context.report, what="the network")
    return {} if validated is None else validated.model_dump(exclude_none=True)
