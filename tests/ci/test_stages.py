"""The CI jobs never lose a failure, and ``.ci/full`` reuses only the passes of the same commit."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.ci.stages import FULL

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
run_tests() { echo "$4" >>"$RAN"; [ "$4" != "$BROKEN" ]; }
"""
OTHERS = {"run", "matrix", "edges", "claims", "newest-python", *FULL} - {"agent", "docker"}


class Repository:
    """A copy of the CI scripts, in which stages of tests only log their names."""

    def __init__(self, folder):
        self.path, self._ran = folder / "repository", folder / "ran"
        shutil.copytree(ROOT / ".ci", self.path / ".ci")
        with (self.path / ".ci/common.sh").open("a") as file:
            file.write(STUBS)
        self._git("init")
        self.commit()

    def _git(self, *arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *identity, *arguments], cwd=self.path, text=True).strip()

    def commit(self):
        self._git("add", ".")
        self._git("commit", "-m", "test")
        passes = self.path / ".git/ci-passed" / self._git("rev-parse", "HEAD")
        passes.mkdir(parents=True)
        for stage in OTHERS:
            (passes / stage).touch()

    def call(self, *arguments, broken=""):
        env = os.environ | {"RAN": str(self._ran), "BROKEN": broken, "PYTHONPATH": str(ROOT)}
        return subprocess.run([self.path / ".ci/full", *arguments], env=env, capture_output=True, text=True)

    def full(self, *arguments, broken=""):
        """Return the exit code and the stages that ran."""
        self._ran.write_text("")
        return self.call(*arguments, broken=broken).returncode, self._ran.read_text().split()

    def pending(self):
        rows = map(str.split, self.call("--list").stdout.splitlines())
        return {stage for state, stage in rows if state == "pending"}


def test_full_continues_with_the_stages_that_have_not_passed_on_this_commit(tmp_path):
    repository = Repository(tmp_path)
    assert repository.full(broken="agent") == (1, ["agent", "docker"])
    assert repository.full() == (0, ["agent"])
    assert repository.full() == (0, [])
    (repository.path / "change").touch()
    repository.commit()
    assert repository.full() == (0, ["agent", "docker"])


def test_a_named_stage_runs_again_and_its_failure_cancels_an_earlier_pass(tmp_path):
    repository = Repository(tmp_path)
    assert repository.full("docker") == (0, ["docker"])
    assert repository.pending() == {"agent"}
    assert repository.full("docker", broken="docker") == (1, ["docker"])
    assert repository.pending() == {"agent", "docker"}
    assert repository.full("docker", "dokcer") == (2, [])


def test_full_fails_if_it_cannot_list_its_stages(tmp_path):
    repository = Repository(tmp_path)
    (repository.path / "tests").mkdir()
    (repository.path / "tests/__init__.py").write_text("raise SystemExit(1)")
    repository.commit()
    assert repository.full() == (1, [])


def test_passes_are_neither_reused_nor_saved_with_uncommitted_changes(tmp_path):
    repository = Repository(tmp_path)
    (repository.path / "change").touch()
    assert repository.pending() > OTHERS
    assert repository.full("agent") == (0, ["agent"])
    (repository.path / "change").unlink()
    assert repository.pending() == {"agent", "docker"}
