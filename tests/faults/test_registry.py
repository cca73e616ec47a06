"""The lazy registry finds classes by name and imports only the modules that declare them."""

import sys

import pytest

from faults.registry import LazyRegistry

BASE = """
known = {}


class Base:
    def __init_subclass__(cls, kind=""):
        if kind in known and known[kind].__module__ != cls.__module__:
            raise TypeError(f"two are called {kind!r}")
        known[kind] = cls
"""
HEAD = "from {0}.base import Base\n\n\n"


@pytest.fixture
def package(tmp_path, monkeypatch, request):
    """Create a package from files, and return its declarations."""
    name = f"declared_{request.node.name.removeprefix('test_')}"
    monkeypatch.syspath_prepend(tmp_path)

    def make(**files):
        folder = tmp_path / name
        folder.mkdir()
        for file, text in {"__init__": "", "base": BASE, **files}.items():
            head = HEAD.format(name) if "Base" in text and file != "base" else ""
            (folder / f"{file}.py").write_text(head + text)
        known = __import__(f"{name}.base").base.known
        return LazyRegistry(name, "kind", known), lambda: {m for m in files if f"{name}.{m}" in sys.modules}

    yield make
    for module in [m for m in sys.modules if m.partition(".")[0] == name]:
        del sys.modules[module]


def test_lookup_imports_only_the_declaring_module(package):
    declared, imported = package(
        one='class One(Base, kind="one"): ...',
        two="class Two(\n    Base,\n    kind='two',\n): ...",
        three='class Three(Base, kind="three"): ...',
    )
    assert declared["one"].__name__ == "One"
    assert imported() == {"one"}
    assert "two" in declared
    assert imported() == {"one", "two"}
    assert list(declared) == ["one", "three", "two"]
    assert len(declared) == 3


def test_dynamically_declared_classes_are_found(package, tmp_path):
    (tmp_path / "theirs.py").write_text("def declare(base): return type('Far', (base,), {}, kind='far')\n")
    declared, _ = package(
        named='NAME = "co" + "mputed"\nclass Computed(Base, kind=NAME): ...',
        bridge="import theirs\ntheirs.declare(Base)",
    )
    assert declared["computed"].__name__ == "Computed"
    assert declared["far"].__name__ == "Far"
    assert "nowhere" not in declared


def test_classes_declared_outside_the_package_are_registered(package):
    declared, imported = package(one='class One(Base, kind="one"): ...')
    base = sys.modules[f"{declared._package}.base"].Base

    class Mine(base, kind="mine"): ...

    assert declared["mine"] is Mine
    assert not imported()
    assert list(declared) == ["mine", "one"]


def test_looking_up_any_name_fails_if_two_modules_declare_the_same_name(package):
    declared, _ = package(
        one='class One(Base, kind="one"): ...',
        two='class Two(Base, kind="two"): ...',
        again='class Again(Base, kind="two"): ...',
    )
    with pytest.raises(TypeError, match="two are called 'two'"):
        declared["one"]


def test_name_already_registered_outside_the_package_is_an_error(package):
    declared, _ = package(one='class One(Base, kind="one"): ...')
    base = sys.modules[f"{declared._package}.base"].Base

    class Mine(base, kind="one"): ...

    with pytest.raises(TypeError, match="two are called 'one'"):
        declared["one"]
