"""Selecting facts and nodes for a table."""

import pytest

from runner.tables.facts import fact_table
from runner.tables.selection import SelectionError
from tests.builders.journals import Journal, World


def test_a_fact_that_only_other_nodes_report_is_not_called_absent_from_the_run():
    events = Journal(World(["n1", "n2"], lambda t, n: {"ok": True} if n == "n1" else {}), until=10).events()
    with pytest.raises(SelectionError, match="the selection of nodes has no fact 'ok'"):
        fact_table(events, ["ok"], ["n2"])
