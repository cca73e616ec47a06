"""The sides that ``no_conflict`` names."""

from tests.builders.journals import Journal, World, chain, found, names


def test_conflict_reason_lists_a_node_only_once_even_if_the_node_replaced_its_block():
    def facts(t, node):
        block = "x" if node == "n4" or (node == "n3" and t < 10) else "b"
        return chain(t) | {"finalized": [6, block]}

    finding = found(Journal(World(names(4), facts), until=15), {"no_conflict": "finalized"})
    assert finding.answer.value == "violated"
    assert finding.reason.endswith(": n1, n2 have b; n4 has x; n3 had x, then b")
