"""Selecting facts and nodes for a table."""

import pytest

from runner.tables.facts import fact_table
from runner.tables.selection import SelectionError
from tests.builders.journals import Journal, World


def test_error_blames_the_node_selection_if_only_unselected_nodes_report_the_fact():
    events = Journal(World(["n1", "n2"], lambda t, n: {"ok": True} if n == "n1" else {}), until=10).events()
    with pytest.raises(SelectionError, match="the selection of nodes has no fact 'ok'"):
        fact_table(events, ["ok"], ["n2"])


def test_height_0_without_a_hash_stays_in_the_columns_of_its_block():
    world = World(["n1"], lambda t, n: {"finalized": [7, "ab"] if t < 5 else 0})
    table = fact_table(Journal(world, until=10).events(), ["finalized"], ["n1"])
    assert {row[-2:] for row in table.rows()} == {(7, "ab"), (0, None)}
