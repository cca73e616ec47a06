"""The CI jobs never lose a failure, and ``.ci/full`` reuses a pass only while its files are unchanged."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.ci.stages import FULL

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize(
    ("line", "code", "continues"),
    [("stage true", 0, True), ("stage broken", 1, True), ("required broken", 1, False)],
)
def test_a_failure_in_the_middle_of_a_stage_fails_the_job(line, code, continues):
    script = f"source .ci/common.sh; broken() {{ false; true; }}; {line}; stage echo later"
    done = subprocess.run(["bash", "-c", script], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, "later" in done.stdout) == (code, continues)
    assert "== total:" in done.stdout


def test_ctrl_c_ends_the_job_although_the_stage_handles_it():
    handles = "(trap 'exit 2' INT; kill -INT 0; sleep 5)"
    script = f"source .ci/common.sh; tests() {{ {handles} || true; }}; stage tests; stage echo later"
    done = subprocess.run(["bash", "-c", script], cwd=ROOT, capture_output=True, text=True, process_group=0)
    assert (done.returncode, "later" in done.stdout) == (130, False)


STUBS = """
set_up() { :; }
apt_install() { :; }
run_tests() { echo "$4" >>"$RAN"; [ "$BROKEN" != files ] || touch product.py; [ "$4" != "$BROKEN" ]; }
"""
ALL = {"run", "matrix", "edges", "claims", "newest-python", *FULL}
OTHERS = ALL - {"agent", "docker"}
ENV = os.environ | {"PYTHONPATH": str(ROOT)}
FILES = {
    ".ci/common.sh": STUBS,
    "tests/agent/test_a.py": "from tests.docker.test_b import x",
    "tests/docker/test_b.py": "read('docs/guide.md')",
    "tests/system/test_c.py": '"""See docs/unread.md."""',
    "tests/networks/test_d.py": "run('scenarios/nats/load.yaml')",
    "tests/conformance/conftest.py": "NETWORK = {'driver': 'kubernetes'}",
    "tests/conformance/test_e.py": "",
    "docs/guide.md": "",
}


class Repository:
    """A copy of the CI scripts, in which stages of tests only log their names."""

    def __init__(self, folder, passed=OTHERS):
        self.path, self._ran = folder / "repository", folder / "ran"
        shutil.copytree(ROOT / ".ci", self.path / ".ci")
        for name, text in FILES.items():
            self.append(name, text)
        subprocess.run(["git", "init", "-q"], cwd=self.path, check=True)
        names = subprocess.check_output(
            [sys.executable, "-m", "tests.ci.dependencies", *passed], cwd=self.path, env=ENV, text=True
        )
        for name in names.split():
            self.append(f".git/ci-passed/{name}", "")

    def append(self, name, text="# changed"):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        with (self.path / name).open("a") as file:
            file.write(text)

    def call(self, *arguments, broken=""):
        env = ENV | {"RAN": str(self._ran), "BROKEN": broken}
        return subprocess.run([self.path / ".ci/full", *arguments], env=env, capture_output=True, text=True)

    def full(self, *arguments, broken=""):
        """Return the exit code and the stages that ran."""
        self._ran.write_text("")
        return self.call(*arguments, broken=broken).returncode, self._ran.read_text().split()

    def pending(self):
        rows = map(str.split, self.call("--list").stdout.splitlines())
        return {stage for state, stage in rows if state == "pending"}


def test_full_continues_with_the_stages_that_have_not_passed(tmp_path):
    repository = Repository(tmp_path)
    assert repository.full(broken="agent") == (1, ["agent", "docker"])
    assert repository.full() == (0, ["agent"])
    assert repository.full() == (0, [])


def test_a_named_stage_runs_again_and_its_failure_cancels_an_earlier_pass(tmp_path):
    repository = Repository(tmp_path)
    assert repository.full("docker") == (0, ["docker"])
    assert repository.pending() == {"agent"}
    assert repository.full("docker", broken="docker") == (1, ["docker"])
    assert repository.pending() == {"agent", "docker"}
    assert repository.full("docker", "dokcer") == (2, [])


def test_full_fails_if_it_cannot_list_its_stages(tmp_path):
    repository = Repository(tmp_path)
    repository.append("tests/__init__.py", "raise SystemExit(1)")
    assert repository.full() == (1, [])


@pytest.mark.parametrize(
    ("changed", "undone"),
    [
        ("runner/new.py", ALL),
        ("tests/builders/data.json", ALL),
        ("scenarios/nats/load.yaml", {"networks"}),
        ("runner/networks/kubernetes/new.py", {"conformance"}),
        ("runner/exporters/new.py", set()),
        ("docs/unread.md", set()),
        ("docs/guide.md", {"agent", "docker"}),
        ("tests/docker/test_b.py", {"agent", "docker"}),
        ("tests/system/test_c.py", {"system"}),
        ("tests/runner/test_quick.py", set()),
        ("tests/bench/bench_new.py", {"benchmarks"}),
    ],
)
def test_a_change_undoes_only_the_passes_that_depend_on_it(tmp_path, changed, undone):
    repository = Repository(tmp_path, passed=ALL)
    repository.append(changed)
    assert repository.pending() == undone | {"run", "newest-python"}


def test_a_stage_whose_files_change_while_it_runs_has_not_passed(tmp_path):
    repository = Repository(tmp_path)
    assert repository.full("agent", broken="files") == (1, ["agent"])
    (repository.path / "product.py").unlink()
    assert repository.pending() == {"agent", "docker"}
