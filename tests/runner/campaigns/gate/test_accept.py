"""A network file's ``accept``: the printed lines work verbatim, and a wrong entry gets one error."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from runner.campaigns.gate.candidate.waiver_lists import accepted_differences, place_of
from runner.records.ci_logs import without_commands
from runner.records.difference_waivers import DifferenceWaiver
from runner.reports.formatting import clean
from runner.scenario import load

NETWORK = "driver: local\nnodes: {count: 1, run: [node]}\n"
OLD = "{difference: cpu, previous: 1.10, up_to: 2x, reason: old}"
NEW = DifferenceWaiver("memory_leak", "1.10", "WHY", up_to="9 MB/min")


def read(folder, text, **params):
    (folder / "network.yaml").write_text(text)
    scenario = {"seatrial": 2, "name": "a", "timeline": []}
    return load(scenario, network=str(folder / "network.yaml"), params=params, sets=["timeline=[]"])


@pytest.mark.parametrize(
    ("before", "replaced", "after", "state"),
    [
        (NETWORK, "", "", "absent"),
        ("  driver: local\n  nodes: {count: 1, run: [node]}\n", "", "", "absent"),
        (f"{NETWORK}accept:\n- {OLD}\n# the end\n", "", "", "last"),
        (f"{NETWORK}accept:\n    - {OLD}\n", "", "", "last"),
        (f"accept:\n  - {OLD}\n", "", NETWORK, "earlier"),
        (NETWORK, f"accept: [{OLD}]\n", "", "inline"),
        (NETWORK, f"accept: {OLD}\n", "", "inline"),
        ('{"driver": "local", "nodes": {"count": 1, "run": ["node"]},\n', "", "}", "nested"),
    ],
)
def test_lines_fit_the_layout_of_the_file(tmp_path, before, replaced, after, state):
    base = read(tmp_path, before + replaced + after).scenario
    place, declared = place_of("accept", base), accepted_differences(base)
    assert place.state == state
    assert {one.previous for one in declared} <= {"1.10"}
    lines = place.lines("accept", [NEW.to_yaml()], [one.to_yaml() for one in declared])
    edited = read(tmp_path, before + "".join(f"{line}\n" for line in lines) + after)
    assert accepted_differences(edited.scenario) == (*declared, NEW)


@settings(max_examples=25, deadline=None)
@given(text=st.text(min_size=1).filter(str.strip))
@example(text="$name ${x} $$ $(1) {{y}} 'a' \"b\" \\ # c: d, ]} \x1b[2J \u2028 \u202e \U000e0001 \xa0")
@example(text="##[error] section_start:1: http://user:hunter2hunter2@host/?token=abcdef0123456789")
@example(text="\u201cnull")
@example(text="0x10")
@example(text="True")
def test_text_from_a_node_survives_printing_and_pasting(tmp_path_factory, text):
    waiver = DifferenceWaiver("answer", text, "WHY", of=text, fields=(text, ""))
    line = without_commands(clean(f"  - {waiver.to_yaml()}"))
    loaded = read(tmp_path_factory.mktemp("paste"), f"{NETWORK}accept:\n{line}\n")
    assert not loaded.problems
    assert accepted_differences(loaded.scenario) == (waiver,)


def test_version_from_a_parameter_keeps_its_spelling(tmp_path):
    loaded = read(tmp_path, f"{NETWORK}accept: {OLD.replace('1.10', '$old')}", old="1.10")
    assert accepted_differences(loaded.scenario)[0].previous == "1.10"


@pytest.mark.parametrize(
    ("entry", "named"),
    [
        ("cpu", "paste"),
        ("{difference: cpu, up_to: 2x, reason: a}", "previous"),
        ("{difference: cpu, previous: 1, up_to: 2x}", "reason"),
        ("{difference: cpus, previous: 1, up_to: 2x, reason: a}", "'cpu'"),
        ("{difference: cpu, previous: 1, reason: a}", "up_to"),
        ("{difference: cpu, previous: 1, up_to: 2, reason: a}", "2.5x"),
        ("{difference: memory_leak, previous: 1, up_to: 2x, reason: a}", "MB/min"),
        ("{difference: cpu, previous: 1, up_to: 2x, fields: [a], reason: a}", "fields"),
        ("{difference: answer, previous: 1, reason: a}", "'of'"),
        ("{difference: error_line, of: a, previous: 1, up_to: 2x, reason: a}", "up_to"),
    ],
)
def test_wrong_entry_gets_one_error_at_its_line(tmp_path, entry, named):
    (problem,) = read(tmp_path, f"{NETWORK}accept:\n  - {entry}\n").problems
    assert problem.line == 4
    assert named in problem.message
