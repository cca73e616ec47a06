"""Every bundled preset names the real program that it ran against, or its reference entry says otherwise."""

import re
from pathlib import Path

import pytest

from runner.scenario.observers import observe
from runner.scenario.workloads import workload

REFERENCE = Path(__file__).parents[3] / "docs" / "reference"
PRESETS = {
    **{f"observers/{name}": observe.preset(name) for name in observe.presets()},
    **{f"workloads/{name}": workload.load_preset(name) for name in workload.presets()},
}


@pytest.mark.parametrize("name", PRESETS)
def test_preset_names_a_program_version_only_if_it_was_tested_against_the_real_program(name):
    preset = PRESETS[name]
    if preset.tried == "live":
        assert re.search(r"[A-Za-z] v?\d+\.\d+", preset.ran_against), "add 'ran_against: PROGRAM VERSION'"
    else:
        assert not preset.ran_against, "a preset that ran against a real program has 'tried: live'"


@pytest.mark.parametrize("name", PRESETS)
def test_reference_entry_of_a_preset_names_the_program_that_the_preset_was_tested_against(name):
    page, _, title = name.partition("/")
    entry = (REFERENCE / f"{page}.md").read_text().partition(f"\n## {title}\n")[2].partition("```")[0]
    assert (PRESETS[name].ran_against or "not run against a real program") in entry
