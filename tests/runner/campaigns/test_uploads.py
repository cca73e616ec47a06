"""The files that ``--in-cluster`` sends with a trial."""

import os
from pathlib import Path

import pytest

from runner.campaigns.cluster import pod_entrypoint, uploads
from runner.campaigns.errors import SetupError
from runner.scenario import load
from runner.scenario.files import bundled_examples

SCENARIO = """
seatrial: 2
network:
  driver: local
  observe: {http: /status, ports: {rpc: 80}, token: {file: tokens/$name}, facts: {height: height}}
  nodes: {names: n, count: 2, run: [../bin/node.sh, ../../outside.txt, ../.venv/bin/python]}
timeline: [{at: 1s, for: 1s, partition: halves}]
expect: [{after: faults, within: 5s, that: connected}]
"""


def sent(file: Path, pod: Path) -> set[Path]:
    """Upload a scenario to a pod's root folder, and return the paths of the files that arrive."""
    loaded = load(file)
    assert loaded.scenario, loaded.problems
    trial = pod_entrypoint.encode_trial("", [], uploads.pack(loaded.scenario))
    pod_entrypoint._extract_files(pod_entrypoint._decode_trial(trial), pod)
    return {"/" / path.relative_to(pod) for path in pod.rglob("*") if path.is_file()}


@pytest.fixture
def project(tmp_path):
    root = tmp_path / "project"
    others = (".git/HEAD", ".venv/pyvenv.cfg", ".venv/bin/python", "../outside.txt", "chaos/unrelated")
    for name in ("bin/node.sh", "chaos/tokens/n1", *others):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text("content")
    (root / "bin/node.sh").chmod(0o755)
    (root / "chaos/trial.yaml").write_text(SCENARIO)
    return root


@pytest.mark.parametrize(
    ("example", "needed"),
    [("etcd", ["member.sh", "client.py"]), ("geth", ["genesis.json", "keys/g4.json", "keys/password"])],
)
def test_uploads_of_shipped_scenarios_include_the_files_that_they_need(example, needed, tmp_path):
    folder = bundled_examples.root() / example
    assert sent(folder / "load.yaml", tmp_path) >= {folder / name for name in needed}


def test_only_referenced_files_of_the_project_are_sent(project, tmp_path):
    pod, script = tmp_path / "pod", project / "bin/node.sh"
    assert sent(project / "chaos/trial.yaml", pod) == {script, project / "chaos/tokens/n1"}
    script.write_text("edited")
    sent(project / "chaos/trial.yaml", pod)
    assert Path(f"{pod}{script}").read_text() == "edited"
    assert os.access(f"{pod}{script}", os.X_OK)


def test_error_for_an_oversized_upload_names_the_largest_file(project, tmp_path):
    os.truncate(project / "chaos/tokens/n1", uploads.MAX_DATA_BYTES)
    with pytest.raises(SetupError, match=r"limit of 256 MiB; the largest is .*tokens/n1"):
        sent(project / "chaos/trial.yaml", tmp_path / "pod")


def test_an_unwritable_path_in_the_pod_is_reported_with_a_remedy(project, tmp_path):
    (tmp_path / "pod").touch()
    with pytest.raises(SystemExit, match="mount an emptyDir"):
        sent(project / "chaos/trial.yaml", tmp_path / "pod")
