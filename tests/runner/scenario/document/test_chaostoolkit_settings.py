"""Chaos Toolkit syntax in scenarios: errors have a position and remedy, and valid input is preserved."""

import pytest

from faults.chaostoolkit_fields import activity_timeout_s, describe_activity
from runner.judge.signals.expressions import probes
from runner.scenario import load
from runner.scenario.document.chaostoolkit_settings import redacted_secrets
from tests.runner.scenario.scenario_texts import marked, scenario

ACTIVITIES = {
    "no mapping": ("«drain.sh", "takes a mapping of its fields: {name, provider"),
    "nothing": (
        "«{}",
        "'provider' is missing in fault 'activity': the function, program or request to run: {type: python",
    ),
    "provider misspelt": ("{«provder: {type: process, path: x}}", "did you mean 'provider'?"),
    "provider as a word": ("{provider: «python}", "'python' is not a mapping"),
    "no type": ("{provider: «{module: m, func: f}}", "'type' is missing: one of python, process, http"),
    "type misspelt as a key": ("{provider: {«typ: python, module: m, func: f}}", "did you mean 'type'?"),
    "unknown type": ("{provider: {type: «pyton, module: m, func: f}}", "did you mean 'python'?"),
    "no module": ("{provider: «{type: python, func: f}}", "such as chaosk8s.node.actions"),
    "no function": ("{provider: «{type: python, module: m}}", "'func' is missing"),
    "function misspelt": ("{provider: {type: python, module: m, «fun: f}}", "did you mean 'func'?"),
    "no program": (
        "{provider: «{type: process}}",
        "'path' is missing in fault 'activity': the program to run",
    ),
    "an empty program": ("{provider: {type: process, path: «''}}", "must not be empty"),
    "no address": ("{provider: «{type: http}}", "'url' is missing"),
    "address by another name": ("{provider: {type: http, «uri: x}}", "did you mean 'url'?"),
    "key of another provider": (
        "{provider: {type: process, path: x, «url: y}}",
        "unknown key 'url' in fault 'activity' (available: secrets, configuration, type, path",
    ),
    "arguments in order": (
        "{provider: {type: python, module: m, func: f, arguments: «[1]}}",
        "not a mapping",
    ),
    "two mistakes": ("{provider: {type: python, «modul: m, func: f, arguments: «[1]}}", "'module'?"),
    "our own time": (
        "{provider: {type: process, path: x}, timeout: «30s}",
        "without a unit (did you mean 30?)",
    ),
    "a variable for our own time": (
        "{provider: {type: http, url: x, timeout: '${limit}'}, timeout: «'${limit}'}",
        "is not substituted here; variables work only in the 'timeout' of an http provider: write a number",
    ),
    "a variable that stays one": (
        "{provider: {type: process, path: x, timeout: «'${limit}'}}",
        "is not substituted here",
    ),
    "no time": ("{provider: {type: http, url: x, timeout: «0}}", "a number of seconds"),
    "a pause misspelt": (
        "{provider: {type: process, path: x}, pauses: {«befor: 1}}",
        "did you mean 'before'?",
    ),
    "a reference": (
        "{«ref: drain}",
        "'ref' is not supported in a scenario: write the activity out",
    ),
    "a type that is none": ("{provider: {type: process, path: x}, type: «prob}", "did you mean 'probe'?"),
    "a tolerance": (
        "{provider: {type: process, path: x}, «tolerance: 0}",
        "belongs to a 'probe' in 'expect'",
    ),
    "targets": ("{provider: {type: process, path: x}, «of: n1}", "unknown key 'of'"),
    "a control that is none": ("{provider: {type: process, path: x}, controls: [«x]}", "not a mapping"),
}
RUN = "provider: {type: process, path: x}"
STEPS = {
    "for": (f"{{at: 1s, «for: 5s, activity: {{{RUN}}}}}", "reaches its 'timeout'"),
    "roll": (f"{{at: 1s, «roll: 5s, activity: {{{RUN}}}}}", "has no targets"),
    "time-out beside it": (f"{{at: 1s, activity: {{{RUN}}}, «timeout: 5}}", "belongs under 'activity'"),
    "whom it hit": (
        f"{{at: 1s, activity: {{{RUN}}}, name: drain}}\n{{at: 9s, for: 5s, kill: «drain}}",
        "step 'drain' has no targets",
    ),
    "before its end": (
        f"{{at: 1s, activity: {{{RUN}}}, name: drain}}\n{{at: «end of drain - 1s, for: 5s, kill: n1}}",
        "the end of 'drain' (activity) is not known in advance",
    ),
}
PROBES = {
    "no mapping": ("«api", "takes a mapping of fields: {provider, tolerance, …}"),
    "no tolerance": (
        f"«{{{RUN}}}",
        "'tolerance' is missing in 'probe': the accepted result, such as 200",
    ),
    "tolerance misspelt": (f"{{{RUN}, «tolerence: 200}}", "did you mean 'tolerance'?"),
    "a fraction": (
        f"{{{RUN}, tolerance: «0.5}}",
        "floating-point equality: write {type: range, range: [LOW, HIGH]}",
    ),
    "no tolerance at all": (f"{{{RUN}, tolerance: «null}}", "is not a valid tolerance: write"),
    "an empty tolerance": (f"{{{RUN}, tolerance: «[]}}", "is not a valid tolerance: write"),
    "a tolerance of no type": (f"{{{RUN}, tolerance: «{{pattern: x}}}}", "needs a 'type': regex"),
    "a tolerance of another type": (f"{{{RUN}, tolerance: {{«type: rgx}}}}", "'rgx' is not a tolerance type"),
    "a type that must be a list": (
        f"{{{RUN}, tolerance: {{«type: [regex]}}}}",
        "a list is not a tolerance type",
    ),
    "no pattern": (f"{{{RUN}, tolerance: {{«type: regex}}}}", "needs 'pattern'"),
    "a bad pattern": (f"{{{RUN}, tolerance: {{type: regex, «pattern: (}}}}", "not a regular expression"),
    "a range that is none": (f"{{{RUN}, tolerance: {{type: range, «range: 5}}}}", "two numbers, [LOW, HIGH]"),
    "a range upside down": (
        f"{{{RUN}, tolerance: {{type: range, «range: [5, 1]}}}}",
        "lower end first",
    ),
    "a path of numbers": (f"{{{RUN}, tolerance: {{type: jsonpath, «path: 5}}}}", "5 is not text"),
    "a judge that is none": (
        f"{{{RUN}, tolerance: {{type: probe, «provider: {{type: python, module: m}}}}}}",
        "tolerance probe: 'func' is missing",
    ),
    "a judge that gets no answer": (
        f"{{{RUN}, tolerance: {{type: probe, «{RUN}}}}}",
        "needs arguments: {value: null}",
    ),
    "an action": (f"{{type: «action, {RUN}, tolerance: 1}}", "write 'probe'"),
    "a reference": ("{«ref: api}", "write the activity out"),
    "a share": (f"{{{RUN}, tolerance: 1, «share: any}}", "unknown key 'share' in 'probe'"),
}
TOP = {
    "a word": ("«x", "'x' is not a mapping"),
    "a key misspelt": ("{«confguration: {a: b}}", "did you mean 'configuration'?"),
    "configuration as a list": ("{configuration: «[a]}", "not a mapping"),
    "a configuration that nobody can be asked for": (
        "{configuration: {a: {type: probe, provider: «7}}}",
        "7 is not a mapping",
    ),
    "a control without a name": ("{controls: [«{provider: {type: python, module: m}}]}", "'name' is missing"),
    "a control of a program": ("{controls: [{name: x, provider: {type: «process, module: m}}]}", "'python'"),
    "one rollback without a list": (f"{{rollbacks: «{{{RUN}}}}}", "not a list"),
    "a rollback by name": ("{rollbacks: [{«ref: x}]}", "write the activity out"),
    "the second rollback": (f"{{rollbacks: [{{{RUN}}}, {{provider: «{{type: http}}}}]}}", "'url' is missing"),
}


def cases():
    out = {
        f"activity: {k}": (scenario(step=f"{{at: 1s, activity: {a}}}"), s) for k, (a, s) in ACTIVITIES.items()
    }
    out |= {f"step: {k}": (scenario(step=step), message) for k, (step, message) in STEPS.items()}
    out |= {
        f"probe: {k}": (scenario(expect=f"{{always: {{probe: {p}}}}}"), s) for k, (p, s) in PROBES.items()
    }
    return out | {
        f"top: {k}": (scenario(more=f"chaostoolkit: {t}\n"), message) for k, (t, message) in TOP.items()
    }


@pytest.mark.parametrize("name", cases())
def test_invalid_chaos_toolkit_setting_is_reported_with_its_message_line_and_column(name):
    text, message = cases()[name]
    plain, positions = marked(text)
    loaded = load(plain, file="x.yaml")
    assert loaded.scenario is None
    assert [(p.line, p.column) for p in loaded.problems] == positions, "\n".join(map(str, loaded.problems))
    assert message in loaded.problems[0].message


def valid_scenario(text):
    loaded = load(text, file="x.yaml")
    assert loaded.problems == []
    return loaded.scenario


WRITTEN = """\
    activity:
      provider:
        type: python
        module: m
        func: f
        arguments: {a: $more, b: "${lasting}", c: "$$5", d: $.status, e: null, f: 1.10}
"""


def test_parameters_are_not_substituted_inside_an_activity():
    more = "parameters: {lasting: 5s, more: x}\n"
    parsed = valid_scenario(
        scenario(
            more=more
            + "timeline:\n  - at: 1s\n    name: drain\n"
            + WRITTEN
            + "  - {at: 9s, for: 5s, kill: n1, name: $more}\n"
        )
    )
    activity = parsed.timeline[0].fault.activity
    assert (activity["name"], activity["type"]) == ("drain", "action")
    given = {"a": "$more", "b": "${lasting}", "c": "$$5", "d": "$.status", "e": None, "f": 1.1}
    assert activity["provider"]["arguments"] == given
    assert parsed.timeline[1].name == "x", "elsewhere parameters are put in"
    again = load(parsed.resolved).scenario
    assert again.timeline[0].fault.activity == activity


def test_probes_are_collected_verbatim_from_every_scenario_section():
    probe = "{probe: {name: p%d, tolerance: '$x', provider: {type: http, url: '${base}/%d'}}}"
    text = scenario(
        more=f"define: {{d: {probe % (1, 1)}}}\nabort: [{{when: {probe % (2, 2)}}}]\n",
        step=f"{{when: {probe % (3, 3)}, within: 5s, for: 5s, until: {{not: {probe % (4, 4)}}}, kill: n1}}\n"
        f"{{at: 90s, kill: [n1, n2], for: 1s, roll: {{next: {probe % (5, 5)}, within: 5s}}}}",
        expect=f"{{before: faults, that: [d, {probe % (6, 6)}]}}",
    )
    found = probes(valid_scenario(text))
    assert sorted(p["provider"]["url"] for p in found.values()) == [f"${{base}}/{i}" for i in range(1, 7)]
    assert {p["tolerance"] for p in found.values()} == {"$x"}
    assert all(key.startswith(p["name"] + "-") for key, p in found.items())


def test_partition_side_named_probe_is_not_parsed_as_a_probe():
    sides = "{at: 1s, for: 5s, partition: {sides: {probe: {of: $whom}, others: rest}}}"
    parsed = valid_scenario(scenario(more="parameters: {whom: n1}\n", step=sides))
    assert parsed.timeline[0].fault.sides["probe"].of == ("n1",)


def test_inline_secrets_are_redacted_from_the_saved_scenario():
    elsewhere = "key: {type: env, key: KEY}, all: {type: vault, path: apps/shop}"
    more = f"chaostoolkit: {{secrets: {{door: {{pin: 90210, {elsewhere}}}, plain: sesame}}, controls: []}}\n"
    parsed = valid_scenario(scenario(more=more))
    door = {"key": {"type": "env", "key": "KEY"}, "all": {"type": "vault", "path": "apps/shop"}}
    assert parsed.resolved["chaostoolkit"]["secrets"] == {
        "door": {"pin": "<secret:chaostoolkit_secrets_door_pin>", **door},
        "plain": "<secret:chaostoolkit_secrets_plain>",
    }
    assert list(parsed.secrets.values()) == ["90210", "sesame"]
    assert list(redacted_secrets(parsed.chaostoolkit.secrets)) == []


def test_secrets_that_an_earlier_release_masked_are_recognized():
    parsed = valid_scenario(scenario(more="chaostoolkit: {secrets: {door: {pin: '***'}}}\n"))
    assert list(redacted_secrets(parsed.chaostoolkit.secrets)) == ["door.pin"]


def test_secrets_are_redacted_even_if_their_group_is_named_type():
    parsed = valid_scenario(scenario(more="chaostoolkit: {secrets: {type: {pin: 90210}}}\n"))
    assert "90210" not in str(parsed.resolved["chaostoolkit"])


def test_scenario_parameters_are_merged_into_the_toolkit_configuration():
    more = "parameters: {lasting: 5s, base: x}\nchaostoolkit: {configuration: {base: y, other: '$z'}}\n"
    step = "{at: 1s, activity: {provider: {type: process, path: '${lasting}', configuration: [base]}}}"
    parsed = valid_scenario(scenario(more=more, step=step))
    assert parsed.chaostoolkit.configuration == {"lasting": "5s", "base": "y", "other": "$z"}
    assert valid_scenario(scenario()).chaostoolkit.configuration == {}


def test_parameter_referenced_without_braces_in_an_activity_counts_as_unused():
    step = "{at: 1s, activity: {provider: {type: process, path: $lasting}}}"
    problems = load(scenario(more="parameters: {lasting: 5s}\n", step=step), file="x.yaml").problems
    assert ["parameter 'lasting' is never used" in str(p) for p in problems] == [True]


def test_rollbacks_get_default_names_and_types():
    parsed = valid_scenario(
        scenario(more=f"chaostoolkit: {{rollbacks: [{{{RUN}}}, {{name: back, type: probe, {RUN}}}]}}\n")
    )
    assert [(r["name"], r["type"]) for r in parsed.chaostoolkit.rollbacks] == [
        ("rollback-1", "action"),
        ("back", "probe"),
    ]


def test_external_programs_are_listed_with_their_source_lines():
    text = scenario(
        more="chaostoolkit:\n  controls: [{name: c, provider: {type: python, module: m}}]\n"
        f"  rollbacks:\n    - {{{RUN}}}\n  configuration: {{d: {{type: probe, {RUN}}}}}\n",
        step=f"{{at: 1s, name: drain, activity: {{{RUN}}}}}",
        expect=f"{{always: {{probe: {{{RUN}, tolerance: 1}}}}}}",
    )
    programs = [(p.kind, p.name, p.runs, p.at.line) for p in valid_scenario(text).programs]
    assert programs == [
        ("control", "c", "m", 4),
        ("rollback", "rollback-1", "x", 6),
        ("configuration", "d", "x", 7),
        ("activity", "drain", "x", 9),
        ("probe", "probe", "x", 11),
    ]


@pytest.mark.parametrize(
    ("activity", "seconds"),
    [
        ({}, 60),
        ({"type": "probe"}, 10),
        ({"timeout": 3}, 3),
        ({"timeout": 3, "provider": {"timeout": 30}}, 3),
        ({"provider": {"timeout": 30}}, 35),
        ({"provider": {"timeout": [1, 2]}}, 8),
        ({"provider": {"timeout": "${patience}"}}, 60),
        ({"timeout": 3, "pauses": {"before": 10, "after": 5}}, 18),
    ],
)
def test_activity_timeout_is_derived_from_its_type_and_settings(activity, seconds):
    assert activity_timeout_s(activity) == seconds


@pytest.mark.parametrize(
    ("provider", "expected"),
    [
        (
            {"type": "python", "module": "a.b", "func": "c", "arguments": {"x": 1, "y": "z"}},
            "a.b.c(x: 1, y: z)",
        ),
        ({"type": "process", "path": "./x", "arguments": "--now  5"}, "./x --now 5"),
        ({"type": "process", "path": "./x", "arguments": ["a", 5]}, "./x a 5"),
        ({"type": "process", "path": "./x", "arguments": {"--a": 5}}, "./x --a 5"),
        ({"type": "http", "url": "http://x", "method": "post"}, "POST http://x"),
        ({"type": "process", "path": "x" * 500}, "x" * 97 + "..."),
    ],
)
def test_activity_description_summarises_its_provider(provider, expected):
    assert describe_activity({"provider": provider}) == expected
