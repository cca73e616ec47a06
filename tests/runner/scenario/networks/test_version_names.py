"""A version can be named by its number, which keeps its spelling wherever it is used."""

import pytest

from runner.scenario import load

NAMES = ["1.4.2", "1.10", "2", "1.0.0-RC.1+b7", "1e3", "v1.x"]
LOCAL = "{driver: local, nodes: {count: 4, run: [old], version: OLD, versions: {NEW: {run: [new]}}}}"


def scenario(network, step, old="1.1", new="2", more="", **options):
    text = f"seatrial: 2\n{more}\nnetwork: {network}\ntimeline: [{step}]".replace("OLD", old)
    loaded = load(text.replace("NEW", new), **options)
    assert not loaded.problems
    return loaded.scenario


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("key", ["old", "new"])
@pytest.mark.parametrize("target", ["{}", "$to"])
def test_a_step_finds_the_version_also_in_the_stored_scenario(name, key, target):
    names = {"old": "1.1", "new": "3", key: name}
    steps = f"{{upgrade: {{to: last version}}}}, {{upgrade: {{to: {target.format(name)}}}}}"
    made = scenario(LOCAL, steps, more=f"parameters: {{to: {name}}}" * (target == "$to"), **names)
    for one in (made, load(made.resolved).scenario):
        (group,) = one.network.groups
        assert (group.version, *group.versions) == (names["old"], names["new"])
        assert [step.fault.to for step in one.timeline] == [names["new"], name]


def test_an_override_names_the_target():
    made = scenario(LOCAL, "{upgrade: {to: 1.1}}", new="1.10", sets=["timeline.0.upgrade.to=1.10"])
    assert load(made.resolved).scenario.timeline[0].fault.to == "1.10"


def test_a_comment_may_follow_a_name():
    network = "\n  driver: local\n  nodes:\n    run: [old]\n    version: 1.10  # released in May"
    assert scenario(network, "").network.groups[0].version == "1.10"


def test_a_parameter_names_the_initial_version():
    made = scenario(LOCAL, "", old="$old", more="parameters: {old: 1}", params={"old": "1.20"})
    assert made.network.groups[0].version == "1.20"


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("group", ["nodes", "nodes.0"])
def test_an_override_changes_a_version_or_adds_one(name, group):
    network = LOCAL.replace("nodes: ", "nodes: [")[:-1] + "]}"
    sets = [f"network.{group}.versions.{name}.run.0=fixed", f"network.{group}.versions.1.4.run=[added]"]
    versions = scenario(network, "", new=name, sets=sets).network.groups[0].versions
    assert {key: [*one.run] for key, one in versions.items()} == {name: ["fixed"], "1.4": ["added"]}


def test_groups_with_different_last_versions_get_valid_step_names():
    group = "{{group: {0}, names: {0}, count: 2, run: [old], versions: {{{1}: {{run: [new]}}}}}}".format
    network = f"{{driver: local, nodes: [{group('a', '1.10')}, {group('b', '2.0+B')}]}}"
    timeline = scenario(network, "{upgrade: {to: last version}}").timeline
    assert [(one.name, one.fault.to) for one in timeline] == [("upgrade", "1.10"), ("upgrade-2-0-b", "2.0+B")]
