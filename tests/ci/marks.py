"""Marks for the variants of a test that only ``.ci/full`` runs. Whole trials (``system``) need none."""

import pytest


def full(*values, id=None):
    return pytest.param(*values, id=id, marks=pytest.mark.full)


def full_except(variants, *kept):
    """Mark all variants ``full``, except the ``kept`` ones."""
    variants = list(variants)
    assert all(one in variants for one in kept)
    return [one if one in kept else full(*(one if isinstance(one, tuple) else [one])) for one in variants]
