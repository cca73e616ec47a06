"""Dataclasses behave as usual when their methods are compiled on first use."""

from dataclasses import FrozenInstanceError, dataclass

import pytest

from runner.cli.shared.fast_imports import lazy_dataclass_methods


def test_lazy_dataclass_methods_preserve_equality_hashing_repr_and_immutability():
    with lazy_dataclass_methods():

        @dataclass(frozen=True)
        class Point:
            height: int

    assert Point(1) == Point(1) != Point(2)
    assert len({Point(1), Point(1), Point(2)}) == 2
    assert repr(Point(1)).endswith("Point(height=1)")
    with pytest.raises(FrozenInstanceError):
        Point(1).height = 2
