"""A sample's changes are grouped by equal value, in node order."""

from runner.evidence.observed.sample_changes import SampleChanges

A, B = [5, "aa"], [5, "bb"]
REPORTS = [
    ("n1", {"height": 5, "head": A, "version": "v1", "peers": 3}, {}),
    ("n2", {"height": 5, "head": B, "version": "v2", "peers": 4}, {"head": [[4, "b"], B]}),
    ("n3", {"height": 5, "head": A, "version": "v1", "peers": 5}, {"head": [A]}),
    ("n4", {"head": None, "peers": 5}, {}),
]


def test_nodes_reporting_the_same_number_are_grouped_in_node_order():
    assert SampleChanges(REPORTS, frozenset(["height"])).numbers() == {("height", 5): ["n1", "n2", "n3"]}


def test_text_and_block_facts_are_listed_with_the_nodes_that_reported_them():
    changes = SampleChanges(REPORTS, frozenset(["head", "version"]))
    assert list(changes.texts()) == [
        ("version", "n1", "v1"),
        ("version", "n2", "v2"),
        ("version", "n3", "v1"),
    ]
    found = [(alike.tip, alike.points(), alike.nodes) for alike in changes.points()]
    assert found == [
        ((5, "aa"), [(5, "aa")], ["n1", "n3"]),
        ((5, "bb"), [(4, "b"), (5, "bb")], ["n2"]),
    ]


def test_withdrawn_fact_is_distinguished_from_a_fact_never_reported():
    assert SampleChanges(REPORTS, None).gone == [("head", "n4")]
    assert SampleChanges(REPORTS, frozenset(["head", "finalized"])).gone == [("head", "n4")]


def test_sample_changes_include_all_facts_if_no_filter_is_given():
    assert [report[1] for report in SampleChanges(REPORTS, None).numbers()] == [5, 3, 4, 5]


def test_nodes_are_grouped_by_block_even_if_another_fact_has_an_unsupported_type():
    assert [a.nodes for a in SampleChanges([("n1", {"head": A, "x": object()}, {})], None).points()] == [
        ["n1"]
    ]
