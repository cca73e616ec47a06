"""Common slips get a message with the text to write, and variables can be followed by letters."""

import pytest
import yaml

from runner.networks.command_variables import substitute
from runner.networks.deploy.variables import expand
from runner.scenario.loader import load

HEAD = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 7, use: devnet}}\n"


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("seed:\u00a01\nname: a", "U+00A0"),
        ("seed\uff1a1\nname: a", "U+FF1A"),
        ("seed:1\nname: a", "seed: 1"),
        ("expect:\n  \u2013 always: up", "U+2013"),
        ("expect: [always: c\u043ennected]", "U+043E"),
        ("expect: [always: version != \u201ca\u201d]", "U+201C"),
        ("expect: [always: {not: {log: {text: pan\u200bic}}}]", "U+200B"),
        ("expect: [always: {not: {log: \u201cpanic\u201d}}]", "U+201C"),
        ("expect: [always: version != 'a' and version != 'b']", "[version != 'a', version != 'b']"),
        ("expect: [always: {agree:head}]", "agree: head"),
        ("expect: [always: agree:head]", "agree: head"),
        ("timeline: [{at: 1s, kill: n1, n2, n3, for: 1s}]", "kill: [n1, n2, n3]"),
        ("timeline: [{at: 1s, kill: 'n1, n2', for: 1s}]", "[n1, n2]"),
        ("timeline: [{at: 1,5s, kill: n1, for: 1s}]", "1.5"),
        ("timeline: [{at: {{ x }}, kill: n1, for: 1s}]", "$x"),
        ("timeline: [{at: '{{ x }}', kill: n1, for: 1s}]", "$x"),
        ("sweep: {x: 5s, 10s}", "x: [5s, 10s]"),
        ("expect: [always: connected and height > 10]", "[connected, height > 10]"),
        ("expect: [always: version != a && version != b]", "[version != a, version != b]"),
        ("expect: [always: not synced]", "{not: synced}"),
        ("expect: [always: {up: {where: version != a or height > 1}}]", "derive"),
    ],
)
def test_slip_gets_one_message_with_its_remedy(text, remedy):
    [problem] = load(HEAD + text + "\n").problems
    assert remedy in problem.message


@pytest.mark.parametrize(
    "text",
    [
        *['version != "a and connected"', "version != up and running", "version != 'up, peers=1'"],
        *["version != 'x != a or x != b'", '{not: {log: "\u2018data\u2019"}}'],
    ],
)
def test_text_may_resemble_a_slip(text):
    assert not load(f"{HEAD}expect:\n  - always: {text}\n").problems


def loaded_argument(text):
    nodes = f"{{count: 1, run: [node, $x, '{text}']}}"
    return load(f"seatrial: 2\nparameters: {{x: 5}}\nnetwork: {{driver: local, nodes: {nodes}}}\n")


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        *[("${index}p", "1p"), ("${x}s", "5s"), ("${name}", "n1"), ("${name}-a_${index}0", "n1-a_10")],
        *[("$name${x}", "n15"), ("${n1.index}x", "1x"), ("${name}.index", "n1.index"), ("$${y}z", "${y}z")],
    ],
)
def test_braces_end_a_variable_also_in_the_stored_scenario(text, expanded):
    values = {"name": "n1", "index": "1"}
    scenario = loaded_argument(text).scenario
    for one in (scenario, load(yaml.safe_dump(dict(scenario.resolved))).scenario):
        assert substitute(one.network.groups[0].run[-1], values, {"n1": values}) == expanded


@pytest.mark.parametrize("text", ["${HOME}", "${nothing}a", "$indexp", "$(index)p"])
def test_unknown_variable_is_refused(text):
    assert len(loaded_argument(text).problems) == 1


def test_template_leaves_braces_to_the_shell():
    assert substitute("${index}p $index${}p", {"index": "1"}, {}) == "${index}p 1p"


def test_deployment_name_can_be_followed_by_a_letter():
    assert expand("$deployment${}x $index${}p", "d") == "dx $index${}p"
