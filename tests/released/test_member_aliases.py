"""Renamed attributes and parameters still work under their released names."""

import inspect
from dataclasses import dataclass, replace
from importlib import import_module
from operator import attrgetter
from pathlib import Path
from types import ModuleType

import pytest

from faults.alias_table import MEMBERS
from faults.member_aliases import add_old_members


@pytest.fixture
def module():
    @dataclass
    class Box:
        size: int

        @classmethod
        def of(cls, *, size=1):
            return (lambda: cls(size))()

    module = ModuleType("boxes")
    module.Box = Box
    add_old_members(module, {name: {"room": "size"} for name in ("Box", "Box.__init__()", "Box.of()")})
    return module


def test_an_attribute_alias_reads_and_writes_the_renamed_attribute(module):
    box = module.Box(1)
    box.room += 1
    assert (box.size, box.room) == (2, 2)


def test_a_renamed_parameter_is_accepted_under_its_old_and_new_names(module):
    assert module.Box(room=2) == module.Box(size=2) == module.Box.of(room=2) == module.Box.of(size=2)


def test_dataclasses_replace_accepts_an_old_field_name(module):
    assert replace(module.Box(1), room=2).size == 2


def test_signature_of_a_method_with_a_renamed_parameter_shows_the_old_name_and_default(module):
    assert str(inspect.signature(module.Box.of)) == "(*, room=1)"


def test_every_alias_table_entry_names_an_existing_attribute_or_parameter():
    assert MEMBERS
    for path, renames in MEMBERS.items():
        for definition, names in renames.items():
            target = attrgetter(definition.removesuffix("()"))(import_module(path))
            if definition.endswith("()"):
                assert names.keys() <= inspect.signature(target).parameters.keys(), (path, definition)
                continue
            source = Path(inspect.getfile(target)).read_text()
            for old, new in names.items():
                assert isinstance(vars(target).get(old), property), (path, definition, old)
                assert new in source or new in target.__dataclass_fields__, (path, definition, new)
