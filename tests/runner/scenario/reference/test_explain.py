"""Every ``explain`` topic has a description from its class and a valid example."""

from __future__ import annotations

import json
import re

import pytest

import faults.fault
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.facts.node_bounds import COMPUTED_FACTS
from runner.scenario import load
from runner.scenario.document.synonyms import SYNONYMS
from runner.scenario.reference.explain import UnknownTopic, explain, text, topics
from tests.runner.scenario.scenario_texts import scenario

ALL = [name for names in topics().values() for name in names]


@pytest.mark.parametrize("topic", ALL)
def test_every_topic_has_a_description_in_text_and_json(topic):
    entry = explain(topic)
    assert entry["about"]
    assert json.loads(json.dumps(entry)) == entry
    assert entry["about"].split(".")[0] in text(entry)


@pytest.mark.parametrize("kind", faults.fault.catalogue())
def test_fault_examples_are_valid_in_a_scenario(kind):
    example = explain(kind)["example"]
    late = (
        "network:\n  driver: local\n  nodes:\n    - {count: 9, use: devnet, versions: {v2: {}}}\n"
        "    - {group: joiners, use: devnet, waits: true}\n"
        "    - {group: spares, use: devnet, waits: true, helper: true}\n"
    )
    assert [str(p) for p in load(scenario(step=example, network=late), file="x.yaml").problems] == []


@pytest.mark.parametrize("kind", topics()["predicates"])
def test_predicate_examples_are_valid_in_a_scenario(kind):
    step = "{at: 10s, for: 20s, partition: halves, name: split}"
    load_ = {"no_stale_read": "etcd", "linearizable": "etcd-register"}.get(kind, "transactions")
    given = scenario(step=step, expect=explain(kind)["example"], more=f"workload: {load_}\n")
    assert [str(p) for p in load(given, file="x.yaml").problems] == []


def test_defaults_and_selector_fields_are_shown_in_scenario_syntax():
    assert "default 75%" in text(explain("degree_recovers"))
    assert "; default 60s" in text(explain("ready"))
    assert "  from     node selector" in text(explain("cut"))


def test_paragraphs_are_not_hard_wrapped():
    about = text(explain("kill")).splitlines()[4]
    assert about.startswith("Add ``flap``")
    assert about.endswith("the last restart.")


def test_commands_topic_lists_every_command_variable():
    from runner.networks import command_variables

    output = text(explain("commands"))
    names = set(re.findall(r"\$(\w+)", command_variables.__doc__.splitlines()[0])) - {"port_NAME"}
    assert len(names) == 8
    assert all(f"${name}" in output for name in names)


@pytest.mark.parametrize("topic", ALL)
def test_every_field_has_a_description(topic):
    assert [f["name"] for f in explain(topic).get("fields", ()) if not f["about"].endswith(".")] == []


def test_explain_takes_the_description_and_the_default_of_a_field_from_its_docstring():
    rate = next(field for field in explain("workload")["fields"] if field["name"] == "rate")
    assert rate["about"] == "Total request rate across all nodes."
    assert rate["default_text"].startswith("``10/s``")


def test_every_computed_fact_is_explained():
    about = explain("facts")["about"]
    assert [fact for fact in (*GRAPH_FACTS, *COMPUTED_FACTS) if f"``{fact}``" not in about] == []


def test_fault_topic_lists_its_fields_and_short_form():
    entry = explain("kill")
    assert entry["short"] == "of"
    assert [f["name"] for f in entry["fields"]] == ["signal", "wipe"]
    assert "pick" in entry["targets"]


def test_devnet_topic_describes_each_devnet_bug_and_the_expectation_that_catches_it():
    for bug in explain("devnet")["bugs"]:
        assert set(bug) == {"name", "about", "caught_by", "expectation", "reason_has"}


def test_error_for_an_unknown_topic_suggests_the_closest_match():
    with pytest.raises(UnknownTopic, match="did you mean 'kill'"):
        explain("kil")


def test_topic_list_includes_faults_and_predicates():
    listed = text(topics())
    assert "partition" in listed
    assert "never_back" in listed


@pytest.mark.parametrize(
    ("word", "topic"),
    [
        ("action", "activity"),
        ("rollbacks", "chaostoolkit"),
        ("secrets", "chaostoolkit"),
        ("seed", "seed"),
        ("within", "expect"),
        ("after", "expect"),
        ("until", "step"),
        ("where", "targets"),
        ("quorum", "network"),
        ("height", "facts"),
        ("components", "facts"),
        ("delay", "links"),
    ],
)
def test_keyword_without_its_own_topic_resolves_to_the_related_topic(word, topic):
    assert explain(word)["topic"] == topic


def test_tolerance_and_provider_examples_are_valid_in_a_scenario():
    probe = "{always: {probe: {name: x, tolerance: %s, provider: %s}}}"
    providers = explain("provider")["examples"]
    for tolerance in explain("tolerance")["examples"]:
        for provider in providers:
            given = scenario(expect=probe % (tolerance, provider))
            assert [str(p) for p in load(given, file="x.yaml").problems] == []
    assert len(providers) == 3


@pytest.mark.parametrize(
    ("term", "topic"),
    [*SYNONYMS.items(), ("Clock-Skew", "clock"), ("packet_loss", "link"), ("OOM", "starve")],
)
def test_a_synonym_resolves_to_its_topic(term, topic):
    assert explain(term)["topic"] == topic
