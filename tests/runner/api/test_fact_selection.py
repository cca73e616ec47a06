"""Selecting facts and nodes for a table."""

import pytest

from runner.tables.facts import fact_table
from runner.tables.selection import SelectionError
from tests.builders.journals import Journal, World


def test_error_blames_the_node_selection_if_only_unselected_nodes_report_the_fact():
    events = Journal(World(["n1", "n2"], lambda t, n: {"ok": True} if n == "n1" else {}), until=10).events()
    with pytest.raises(SelectionError, match="the selection of nodes has no fact 'ok'"):
        fact_table(events, ["ok"], ["n2"])
