"""Trial identity: which edits make trials incomparable, and which belong to the release."""

import shutil
from dataclasses import replace

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.trial_identity import (
    Identity,
    Program,
    changes_since,
    conflicts,
    differences,
    of_run,
)
from runner.engine.input_hashes import InputHashes
from runner.records.run_directory import RunDirectory
from runner.scenario import load
from runner.scenario.files.command_files import CommandFiles
from tests.runner.campaigns.builders import gate, put, results

pytestmark = pytest.mark.long

FILES = {
    "s.yaml": """seatrial: 2
about: first
parameters: {lasting: 1s}
network: net.yaml
timeline: [{at: 0s, for: $lasting, kill: n1, name: crash}]
expect: [{after: crash, within: 9s, that: up}]
""",
    "net.yaml": """driver: local
setup: {copy: genesis, to: $run/genesis}
nodes:
  count: 3
  run: [sh, -c, "exec sh start.sh --config=node.toml --log node.log; python3 -m pkg"]
  env: {KEY: keys/$name.pem, MODE: fast}
  files: {app.toml: app.toml}
observe: {command: [python3, probe.py], facts: {height: height}}
""",
    "start.sh": 'exec python3 "$(dirname "$0")/node.py"  # v1',
    "node.py": "import os, storage  # v1",
    "pkg/__main__.py": "from . import core",
    **dict.fromkeys(("storage.py", "pkg/core.py", "probe.py", "node.toml", "app.toml"), "v1" + " " * 40),
    **dict.fromkeys(("keys/n2.pem", "genesis/block", "notes.txt"), "v1"),
}
OF_RELEASE = "start.sh node.py storage.py pkg/core.py node.toml app.toml keys/n2.pem genesis/block"


@pytest.fixture
def project(tmp_path):
    for name, text in FILES.items():
        (tmp_path / "a" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "a" / name).write_text(text)
    return tmp_path / "a"


def scenario(project):
    loaded = load(project / "s.yaml")
    assert loaded.scenario, loaded.problems
    return loaded.scenario


def trial(project, during=lambda: None):
    run, hashes = RunDirectory.create(project / "runs", "s"), InputHashes(scenario(project))
    run.write_scenario(scenario(project))
    during()
    hashes.record_end(run)
    return of_run(run.path)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("file", "old", "new", "release"),
    [
        *((name, "v1", "v2", True) for name in OF_RELEASE.split()),
        ("net.yaml", "fast", "slow", True),
        ("net.yaml", "count: 3", "count: 4", False),
        ("s.yaml", "lasting: 1s", "lasting: 2s", False),
        ("s.yaml", "9s", "90s", False),
        ("probe.py", "v1", "v2", False),
    ],
)
def test_editing_an_input_file_changes_the_trial_identity(project, file, old, new, release):
    before = trial(project)
    put(project / file, old, new)
    after = trial(project)
    assert changes_since(before, scenario(project)) == differences(before, after) != []
    assert (not differences(before, after, ignore_release=True)) == release
    decisions = (decide(gate("a"), results("a", "+", identity=identity)) for identity in (before, after))
    first, second = (next(r.evidence for r in one.rules if r.name == "inputs") for one in decisions)
    assert first != second


def test_a_gate_names_the_top_level_folder_that_it_cannot_check(project):
    (project / "linked").symlink_to("/usr")
    put(project / "net.yaml", '-m pkg"', '-m pkg", linked')
    identity = trial(project)
    assert identity.unhashed == (str(project / "linked"),)
    rules = decide(gate("a"), results("a", "+", identity=identity)).rules
    assert any(identity.unhashed[0] in note for rule in rules for note in rule.notes)


def test_trial_identity_ignores_outputs_labels_and_the_checkout_folder(project):
    before = trial(project, lambda: (project / "node.log").write_text("one"))
    moved = shutil.copytree(project, project.with_name("b"))
    put(moved / "notes.txt", "v1", "v2")
    put(moved / "s.yaml", "first", "second")
    (moved / "node.log").write_text("two")
    assert changes_since(before, scenario(moved)) == []
    assert differences(before, trial(moved, lambda: (moved / "node.log").write_text("three"))) == []


def test_an_input_edited_during_a_trial_is_not_mistaken_for_node_output(project):
    edited = trial(project, lambda: put(project / "node.toml", "v1", "v2"))
    assert "node.toml" in differences(edited, trial(project))[0]
    assert trial(project, lambda: put(project / "node.py", "v1", "v2")).files["node.py"].replaced


def test_programs_are_compared_by_content():
    def running(*programs):
        return Identity(programs=tuple(Program("nodes", *p) for p in programs))

    old = running(("node:1", "a"))
    assert not differences(old, running(("node:latest", "a")))
    assert not differences(old, running(("node:1", "a"), ("curl", "c", True)))
    assert differences(old, running(("node:1", "a"), ("node:2", "b")))
    assert conflicts(old, running(("node:2", "b"))) == ["node program (node:1 a → node:2 b)"]
    assert Identity.from_json(old.to_json()) == old


def use(project, command, files):
    nodes = f"{{count: 3, run: [{command}], env: {{PYTHONPATH: src}}}}"
    for name, text in {"net.yaml": f"driver: local\nnodes: {nodes}", **files}.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text.ljust(40))


def decided(*identities, program="/opt/node"):
    known = [replace(one, programs=(Program("nodes", program, "a"),)) for one in identities]
    held = [replace(r, identity=i) for r, i in zip(results("s", "+" * len(known)), known, strict=True)]
    return decide(gate(("s", len(held))), held)


@pytest.mark.parametrize(
    ("command", "files", "edited"),
    [
        ("python3, -m, mynode", {}, "src/mynode.py"),
        ("python3, -m, pkg", {}, "pkg/__init__.py"),
        ("python3, node.py", {"node.py": "import lib.a"}, "src/lib/a.py"),
        ("python3, node.py", {"node.py": "sys.path.insert(0, 'lib'); import a"}, "lib/a.py"),
        ("env/bin/python, -m, app", {"env/bin/python": ""}, "env/lib/python3.11/site-packages/app.py"),
        ("sh, w.sh", {"w.sh": ". ./vars.env"}, "vars.env"),
        ("sh, w.sh", {"w.sh": ". ./vars.env", "vars.env": "CONFIG=a.conf"}, "a.conf"),
        ("sh, w.sh", {"w.sh": "cd bin; exec python3 cd.py"}, "bin/cd.py"),
        ("sh, w.sh", {"w.sh": 'PYTHONPATH="$PWD/lib" python3 -m a'}, "lib/a.py"),
        ("sh, -c, 'cd bin && python3 cd.py'", {}, "bin/cd.py"),
        ("python3, node.py, --config=conf", {}, "conf/deep/mode"),
    ],
)
def test_files_that_the_node_command_uses_indirectly_count_as_inputs(project, command, files, edited):
    use(project, command, {**files, edited: "v1"})
    before = trial(project)
    put(project / edited, "v1", "v2")
    assert edited in str(changes_since(before, scenario(project)))


def test_a_file_rewritten_with_the_same_bytes_during_a_trial_remains_an_input(project):
    def rewriting(old="v", new="v"):
        return trial(project, lambda: put(project / "node.toml", old, new))

    assert decided(rewriting(), rewriting("v1", "v2"), before := rewriting()).answer == "launch"
    put(project / "node.toml", "v2", "v3")
    assert changes_since(before, scenario(project))
    assert decided(before, rewriting()).answer == "cannot tell"


@pytest.mark.parametrize("writes", [["a", "b", "c"], ["", "dump", ""], ["db", "db", "new"], ["../x"] * 3])
def test_files_that_nodes_write_into_an_input_folder_do_not_count_as_changed_inputs(project, writes):
    def writing(text, name):
        return trial(project, lambda: name and (project / "conf" / name).write_text(str(text) * 40))

    use(project, "python3, node.py, conf, .", {"conf/mode": "v1"})
    trials = [writing(*pair) for pair in enumerate(writes)]
    assert decided(*trials).answer == "launch"
    put(project / "conf/mode", "v1", "v2")
    assert decided(*trials, writing(9, writes[0])).answer == "cannot tell"


@pytest.mark.parametrize(("module", "status"), [("elsewhere", "not applicable"), ("pkg", "passed")])
def test_gate_skips_the_check_for_changed_inputs_if_it_finds_the_interpreter_but_not_the_node_program(
    project, module, status
):
    use(project, f"python3, -m, {module}", {})
    decision = decided(trial(project), program="/usr/bin/python3.11")
    (rule,) = (r for r in decision.rules if r.name == "inputs")
    assert (decision.answer, rule.status) == ("launch", status)
    assert ("unchanged" in str(rule.evidence)) != ("only an interpreter" in str(decision.reasons))


def test_shell_variables_are_compared_if_both_trials_recorded_them():
    first, second, unset = (Identity(variables=own) for own in ({"NOTE": "a"}, {"NOTE": "b"}, {}))
    assert differences(first, second) == conflicts(first, second) == ["shell variable NOTE (a → b)"]
    assert differences(unset, first) == ["shell variable NOTE (unset → a)"]
    assert not differences(first, second, ignore_release=True)
    assert not differences(Identity(), first)
    for identity in (first, unset, Identity()):
        assert Identity.from_json(identity.to_json()) == identity


PLUG_IN_FILES = {
    "checks.py": """from seatrial import NodeCheck
class Tall(NodeCheck, name="tall"):
    facts = ("height",)
    def check(self, facts): return facts["height"] > 0  # v1
""",
    "chain.yaml": "about: v1\nobserve: [{http: /status, ports: {api: 80}, facts: {height: height}}]\n",
    "net.yaml": "driver: local\nnodes: {count: 3, run: [sleep, '9']}\nobserve: chain.yaml\n",
}


def trial_with_plug_ins(project, folder, edited=""):
    """Return the identity of a trial whose plug-in files are in ``folder``, with one of them ``edited``."""
    (project / folder).mkdir(exist_ok=True)
    for name, text in PLUG_IN_FILES.items():
        (project / folder / name).write_text(text.replace("v1", "v2") if name == edited else text)
    text = FILES["s.yaml"].replace("net.yaml", f"{folder}/net.yaml")
    (project / "s.yaml").write_text(f"{text}predicates: {folder}/checks.py\n")
    return replace(trial(project), programs=(Program("nodes", "/bin/node-program", "a"),))


@pytest.mark.parametrize(
    ("folder", "edited", "launches"),
    [
        ("shared", "", True),
        ("shared", "checks.py", False),
        ("shared", "chain.yaml", False),
        ("other", "checks.py", True),
        ("other", "chain.yaml", True),
    ],
)
def test_gate_does_not_launch_if_a_shared_plug_in_changes_between_two_scenarios(
    project, folder, edited, launches
):
    identities = trial_with_plug_ins(project, "shared"), trial_with_plug_ins(project, folder, edited)
    trials = [
        replace(result, identity=identity)
        for name, identity in zip("ab", identities, strict=True)
        for result in results(name, "+")
    ]
    decision = decide(gate("a", "b"), trials)
    assert (decision.answer == "launch") == launches, decision.reasons


def test_trials_with_different_setup_steps_are_compared_only_if_they_build_the_same_programs():
    first, second = (
        Identity({"network.setup.0.run": step}, programs=(Program("nodes", "node", sha256),))
        for step, sha256 in (("make", "a"), ("make; sync", "b"))
    )
    assert not conflicts(first, second)
    assert conflicts(first, second, same_build=True) == ["node program (node a → node b)"]


@pytest.mark.parametrize(("argv", "is_input"), [("reth node --dev", False), ("nice node main.js", True)])
def test_a_subcommand_is_not_taken_for_node_js(tmp_path, monkeypatch, argv, is_input):
    (program := tmp_path / "bin/node").parent.mkdir()
    program.touch(0o755)
    monkeypatch.setenv("PATH", str(program.parent))
    found = CommandFiles(argv.split(), str(tmp_path), search=True, python_path=[])
    assert (str(program) in found.files) == is_input


@pytest.mark.parametrize(
    ("argv", "is_input"),
    [
        ("./chain --mode sync", False),
        ("python3 node.py sync", False),
        ("sh start.sh", False),
        ("nice sync", True),
        ("./chain -- sync", True),
        ("python3 wrapper.py sync", True),
        ("sh start.sh sync", True),
    ],
)
def test_a_plain_argument_is_not_taken_for_a_system_program(tmp_path, argv, is_input):
    (tmp_path / "chain").write_bytes(b"\x7fELF")
    (tmp_path / "node.py").write_text("print()")
    (tmp_path / "wrapper.py").write_text("import subprocess")
    (tmp_path / "start.sh").write_text('"$@"; exec ./chain \\\n --mode sync')
    found = CommandFiles(argv.split(), str(tmp_path), search=True, python_path=[])
    assert any(file.endswith("/sync") for file in found.files) == is_input
