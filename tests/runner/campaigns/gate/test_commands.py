"""``gate``, ``check``, ``report``, ``summary`` and ``verify`` on one project with scripted trials."""

import itertools
import json
import shutil
import subprocess

import pytest

from runner.campaigns import resume, scheduler
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.trial_identity import differences, of_scenario
from runner.cli.main import main
from runner.scenario import load
from tests.runner.campaigns.builders import put
from tests.runner.campaigns.scripted_project import Project, ScriptedTrials

pytestmark = pytest.mark.long


class User:
    """Calls commands in the project's folder; ``output`` is that of the last one."""

    def __init__(self, path, capsys):
        self.project, self._capsys = Project(path, None), capsys
        self.define(5, "slower: 50%")

    def define(self, times, rules, more=""):
        text = f"seatrial: 1\ngate: g\nscenarios: [{{file: s.yaml, times: {times}}}]\npass: {{{rules}}}\n"
        (self.project.path / "g.yaml").write_text(text + more)

    def __call__(self, *arguments, trials=("held",)):
        self.project.script = itertools.chain(trials, itertools.repeat(trials[-1])).__next__
        with pytest.raises(SystemExit) as ended:
            main(list(map(str, arguments)))
        self.output = "".join(self._capsys.readouterr())
        return ended.value.code

    @property
    def folder(self):
        return max((self.project.path / "runs").iterdir())

    def status(self, rule):
        rules = json.loads((self.folder / "gate.json").read_text())["rules"]
        return next(r["status"] for r in rules if r["rule"] == rule)


@pytest.fixture
def user(tmp_path, monkeypatch, capsys):
    instance = User(tmp_path, capsys)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(scheduler, "TrialProcesses", lambda *_, **__: ScriptedTrials(instance.project))
    return instance


def test_gate_fails_if_a_release_is_slower_than_the_baseline_and_fails_again_when_rerun(user):
    assert (user("gate", "g.yaml", "--baseline", "last"), user.status("slower")) == (0, "not applicable")
    first = user.folder
    assert "NOT compared" in (first / "summary.md").read_text()
    user.project.toggle("node")
    for _ in range(2):
        assert user("gate", "g.yaml", "--baseline", "last", trials=["slow"]) == 1
    for text in (user.output, *((user.folder / name).read_text() for name in ("summary.md", "report.html"))):
        assert all(
            part in " ".join(text.split())
            for part in (f"{first.name},", "Mann–Whitney", "+400%", "p = 0.002")
        )
    shutil.rmtree(first)
    assert user("gate", user.folder, "--baseline", "last") == 1
    assert user("gate", user.folder, "--baseline", user.folder) == 2
    assert user("gate", user.folder, "--baseline", "none") == 2


@pytest.mark.parametrize(
    ("file", "old", "new", "why"),
    [
        ("g.yaml", "times: 5", "times: 4", "too few trials"),
        ("g.yaml", "times: 5", "times: 5, name: other", "no scenario of this name"),
        ("s.yaml", "9s", "8s", "expect.0.within (9s → 8s)"),
    ],
)
def test_a_baseline_that_cannot_be_compared_blocks_the_launch(user, file, old, new, why):
    user.define(5, "slower: 50%", "baseline: last")
    assert user("gate", "g.yaml") == 0
    put(user.project.path / file, old, new)
    user.project.edited = frozenset({file})
    assert (user("check", "g.yaml"), why in user.output) == (0, True)
    assert (user("gate", "g.yaml"), user.status("slower")) == (3, "not evaluated")
    assert why in (user.folder / "summary.md").read_text()
    assert user("gate", "g.yaml", "--baseline", "none") == 0


def test_gate_result_file_can_serve_as_the_baseline_without_its_trial_folders(user, tmp_path):
    user("gate", "g.yaml")
    kept = tmp_path / "cache" / "20200101-000000-g"
    kept.mkdir(parents=True)
    shutil.copy(user.folder / "gate.json", kept)
    arguments = ["gate", "g.yaml", "--baseline", "last", "--out", "cache"]
    assert user(*arguments, trials=["slow"]) == 1
    (kept / "gate.json").write_text("{")
    assert user(*arguments, trials=["slow"]) == 2, "a damaged baseline is not skipped"


@pytest.mark.parametrize("name", ["node", "node.toml", "s.yaml"])
def test_gate_refuses_to_resume_if_its_inputs_have_changed(user, name):
    assert user("gate", "g.yaml", trials=["held", "interrupted"]) == 4
    user.project.toggle(name)
    assert (user("gate", user.folder), name in user.output) == (2, True)
    user.project.toggle(name)
    assert user("gate", user.folder) == 0
    assert "not counted: 1 trial" in user.output


@pytest.mark.parametrize(
    ("first", "code"), [("late", 0), ("late, then fork", 1), ("late, cut short", 3), ("late, unobserved", 3)]
)
def test_gate_tolerates_a_violated_trial_only_if_the_trial_satisfies_the_never_rule(user, first, code):
    user.define(2, "held: 1 of 2, never: no_conflict", "brief: true")
    put(user.project.path / "s.yaml", "seatrial: 2", "seatrial: 1")  # the script has no standard checks
    assert user("gate", "g.yaml", trials=[first, "held"]) == code


@pytest.mark.parametrize("cache", ["edited", "cut", "deleted"])
def test_report_summary_and_gate_commands_recompute_the_decision_if_gate_json_is_altered_or_missing(
    user, cache
):
    assert user("gate", "g.yaml", trials=["late"]) == 1
    file = user.folder / "gate.json"
    text = file.read_text().replace("do not launch", "launch").replace(': "violated"', ': "held"')
    file.write_text(text if cache == "edited" else text[:50])
    if cache == "deleted":
        file.unlink()
    user("report", user.folder, "--out", "page.html")
    assert "do not launch" in (user.project.path / "page.html").read_text()
    user("summary", user.folder)
    assert "do not launch" in user.output
    assert user("gate", user.folder) == 1


@pytest.mark.parametrize("pattern", ["trials/*", "attempts/*", "trials/*/verdict.json"])
def test_resumed_gate_does_not_pass_after_its_violated_trial_is_deleted(user, pattern):
    user.define(1, "inconclusive: 5")
    assert user("gate", "g.yaml", trials=["late"]) == 1
    next(user.folder.glob(pattern)).rename("removed")
    assert user("gate", user.folder) == 2
    for name in ("evidence.json", "gate.json"):
        (user.folder / name).unlink()
    assert user("gate", user.folder) in (1, 3)
    assert user.status("records") == "not evaluated"


def test_a_running_gate_cannot_be_resumed(user):
    user("gate", "g.yaml", trials=["interrupted"])
    with resume.locked(user.folder, print):
        assert (user("gate", user.folder), "another process" in user.output) == (4, True)


@pytest.mark.parametrize(("rule", "requested"), [("covers: [crash]", True), ("held: 100%", False)])
def test_a_gate_requests_blind_spot_analysis_only_if_it_has_a_covers_rule(user, rule, requested):
    user.define(1, rule)
    user("gate", "g.yaml")
    assert ["--blind-spots" in trial.options for trial in user.project.started] == [requested]


def test_the_manifest_detects_a_change_to_any_file_of_the_gate(user):
    user.define(1, "held: 100%")
    user("gate", "g.yaml")
    assert (user("report", user.folder), user("verify", user.folder, "--no-judge")) == (0, 0)
    files = [f for f in user.folder.rglob("*.*") if f.name != "evidence.json"]
    for file in files:
        file.write_text(file.read_text() + "\n")
    assert user("verify", user.folder, "--no-judge") == 1
    assert "\nreport.html: changed" in user.output
    assert user.output.count(": changed") == len(files)


@pytest.mark.parametrize("also", ["gate.json", "evidence.json"])
def test_gate_refuses_to_resume_after_its_last_trial_and_attempt_record_are_deleted(user, also):
    user.define(1, "never: no_conflict")
    assert user("gate", "g.yaml", trials=["fork"]) == 1
    shutil.rmtree(next(user.folder.glob("trials/*")))
    for name in ("attempts/00001.json", also):
        (user.folder / name).unlink()
    assert [user("gate", user.folder) for _ in range(2)] == [2, 2]


@pytest.mark.parametrize("pattern", ["definition.json", "attempts/*", "trials/*/journal*", "evidence.json"])
def test_gate_refuses_to_resume_or_sign_if_its_results_were_altered(user, pattern):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key"], check=True)
    user.define(1, "held: 100%")
    assert user("gate", "g.yaml", "--sign", "key") == 0
    file = next(user.folder.glob(pattern))
    file.write_text(file.read_text() + " ")
    assert (user("gate", user.folder, "--sign", "key"), file.name in user.output) == (2, True)
    assert user("verify", user.folder, "--no-judge") == 1


def test_an_outdated_manifest_does_not_block_a_resume(user):
    user("gate", "g.yaml")
    baseline = user.folder
    assert user("gate", "g.yaml", trials=["late"]) == 1
    user("gate", user.folder, "--all", "--baseline", baseline, trials=["held", "interrupted"])
    assert user("verify", user.folder, "--no-judge") == 1
    assert (user("gate", user.folder, "--all"), user("verify", user.folder, "--no-judge")) == (1, 0)
    assert "not covered" not in user.output


@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        ("gate: g", "gate: g\nbrief: true", "NOT watched to their end"),
        ("times: 1", "times: 1, set: {timeline: [], expect: [{always: up}]}", "no fault is injected"),
        ("held: 100%", "never: up", "only in part of each trial"),
    ],
)
def test_report_of_a_passed_gate_states_what_was_not_tested(user, old, new, text):
    user.define(1, "held: 100%")
    put(user.project.path / "g.yaml", old, new)
    assert (user("check", "g.yaml"), text in user.output) == (0, True)
    assert user("gate", "g.yaml") == 0
    assert text in " ".join(user.output.split("\n\n")[0].split())
    assert all(text in (user.folder / name).read_text() for name in ("summary.md", "report.html"))


def test_summary_of_a_passed_gate_names_the_scenarios_that_do_not_check_a_predicate_of_the_never_rule(user):
    user.define(1, "never: no_conflict")
    unchecked = "{file: s.yaml, name: blind, times: 1, set: {seatrial: 1, expect: [{always: up}]}}"
    put(user.project.path / "g.yaml", "times: 1}", f"times: 1}}, {unchecked}")
    assert user("gate", "g.yaml") == 0
    summary = (user.folder / "summary.md").read_text()
    assert "is not checked by blind" in summary.split("\n\n## ")[0]


def test_check_does_not_call_a_gate_ok_if_one_of_its_scenarios_cannot_be_planned(user):
    assert user("check", "g.yaml") == 0
    assert "g.yaml: ok" in user.output
    put(user.project.path / "s.yaml", "kill: n3", "kill: {pick: 2}")  # loses the quorum
    assert user("check", "g.yaml") == 2
    assert "g.yaml: ok" not in user.output


UPGRADE = """seatrial: 1
name: upgrade
parameters: {new: v2, lasting: 1s}
sweep: {new: [v2, v3], lasting: [1s, 2s]}
network:
  driver: local
  nodes: {count: 3, run: [./node], version: v1, versions: {v2: {env: {V: "2"}}, v3: {env: {V: "3"}}}}
timeline: [{at: $lasting, upgrade: {of: n1, to: $new}}]
expect: [{always: no_crash}]
"""


@pytest.fixture
def upgrade_gate(user):
    (user.project.path / "u.yaml").write_text(UPGRADE)
    entries = "{file: s.yaml}, {file: u.yaml, set: {new: v2}}, {file: u.yaml, sweep: true, name: swept}"
    (gate := user.project.path / "g.yaml").write_text(f"seatrial: 1\ngate: g\nscenarios: [{entries}]\n")
    return gate


def test_a_parameter_reaches_every_scenario_that_declares_it(upgrade_gate):
    series = read_gate(upgrade_gate, params={"new": "v3"}).gate.series
    assert [dict(one.params) for one in series] == [
        {},
        {"new": "v3"},
        {"new": "v3", "lasting": "1s"},
        {"new": "v3", "lasting": "2s"},
    ]


@pytest.mark.parametrize("param", ["nwe=v3", "new=v9", "new"])
def test_a_bad_parameter_is_refused_before_any_trial(user, upgrade_gate, param):
    assert user("gate", "g.yaml", "--param", param) == user("check", "g.yaml", "--param", param) == 2
    assert not user.project.started


def test_parameters_are_recorded_compared_with_the_baseline_and_kept_on_resume(user, upgrade_gate):
    assert user("gate", "g.yaml", "--param", "new=v2") == 0
    arguments = "gate", "g.yaml", "--param", "new=v3", "--baseline", "last"
    assert user(*arguments, trials=["held", "interrupted"]) == 4
    assert user("gate", user.folder, "--param", "new=v2") == 2
    assert user("gate", user.folder) == 0
    decision = json.loads((user.folder / "gate.json").read_text())
    assert (decision["parameters"], len(decision["series"])) == ({"new": "v3"}, 4)
    assert "new=v3 (baseline: v2)" in (user.folder / "summary.md").read_text()


def test_the_target_of_an_upgrade_is_part_of_the_release(upgrade_gate):
    v2, v3, later = (
        of_scenario(load(upgrade_gate.with_name("u.yaml"), params=params).scenario)
        for params in ({}, {"new": "v3"}, {"lasting": "2s"})
    )
    assert differences(v2, v3)
    assert not differences(v2, v3, ignore_release=True)
    assert differences(v2, later, ignore_release=True)
