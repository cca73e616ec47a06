"""The Python names in the user docs of the newest release work, apart from those with an upgrade step."""

import inspect
from pkgutil import resolve_name
from typing import get_args, get_type_hints

import pytest

from tests.released import NEWEST

ROWS = dict(row.partition("(")[::2] for row in (NEWEST / "python-api.txt").read_text().splitlines())
"""``module:name`` → its documented parameters and a closing parenthesis, if the docs show a signature."""
WITH_UPGRADE_STEP = {
    "runner.networks.config:DriverKeys.here",
    "runner.networks.config:DriverKeys.instead",
    "runner.networks.config:DriverKeys.needed",
    "runner.networks.config:DriverKeys.unable",
    "runner.networks.drivers:DriverEntry.made_by",
    "runner.observers.observer:Reading.why",
}


def exists(path):
    """Return whether a name resolves, or is a field that its class only annotates."""
    module, _, name = path.partition(":")
    owner, _, member = name.rpartition(".")
    holder = resolve_name(f"{module}:{owner}")
    bases = getattr(holder, "__mro__", ())
    return hasattr(holder, member) or any(member in inspect.get_annotations(base) for base in bases)


def test_every_documented_name_exists_or_has_an_upgrade_step():
    assert {path for path in ROWS if not exists(path)} == WITH_UPGRADE_STEP


@pytest.mark.parametrize("path", [path for path, parameters in ROWS.items() if parameters])
def test_documented_parameters_keep_their_names_and_positions(path):
    documented = inspect.signature(eval(f"lambda {ROWS[path][:-1]}: None")).parameters
    function = resolve_name(path)
    current = {name: one for name, one in inspect.signature(function).parameters.items() if name != "self"}
    if current.pop("options", None):
        (options,) = get_args(get_type_hints(function)["options"])
        current |= {
            name: inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=...)
            for name in options.__annotations__
        }
    positional = [name for name, one in documented.items() if one.kind <= one.VAR_POSITIONAL]
    assert list(current)[: len(positional)] == positional
    assert documented.keys() <= current.keys()
    assert required(current) <= required(documented)


def required(parameters):
    return {name for name, one in parameters.items() if one.default is one.empty}
