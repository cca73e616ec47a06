"""The shell steps of the CI recipes, run against a local repository and a stand-in for Seatrial."""

import os
import re
import subprocess

import pytest

from tests.builders.ci_recipes import FOLDER, PROGRAM, read_recipe, recipes

STAND_IN = """#!/bin/sh
[ "$1" = heal ] && { echo "$*" > healed; exit; }
echo "$*" > arguments
if [ -f "$4" ]; then cat "$4"; else echo "$4"; fi > compared
mkdir -p runs/gate; git log -1 --format=%s > runs/gate/gate.json
! grep -q bad runs/gate/gate.json
"""


class Project:
    def __init__(self, folder, recipe):
        self.folder, self.recipe, self.jobs = folder, recipe, 0
        self.env = {"PATH": f"{folder}:{os.environ['PATH']}", "HOME": str(folder), "GIT_CONFIG_NOSYSTEM": "1"}
        self.env |= {"RUNNER_TEMP": str(folder), "GATE": "gate.yaml"}
        for name, script in (("seatrial", STAND_IN), ("sudo", '#!/bin/sh\nshift; exec "$@"')):
            (folder / name).write_text(script)
            (folder / name).chmod(0o755)
        self.git("init", "-q", "-b", "main", "origin")

    def git(self, *arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
        subprocess.run(
            ["git", *identity, *arguments], cwd=self.folder, env=self.env, check=True, capture_output=True
        )

    def push(self, subject="", tag=""):
        """Commit, tag, and run the job; return the subject of the commit that it compared with."""
        if subject:
            self.git("-C", "origin", "commit", "--allow-empty", "-m", subject)
        if tag:
            self.git("-C", "origin", "tag", "-a", "-m", tag, tag)
        return self.job(tag or "main")

    def job(self, ref, *, is_offline=False):
        self.jobs += 1
        workspace, tag, self.failed = self.folder / f"job{self.jobs}", "" if ref == "main" else ref, False
        self.git("clone", "-b", ref, "origin", workspace.name)
        if is_offline:
            self.git("-C", workspace.name, "remote", "set-url", "origin", "missing")
        env = {**self.env, "CI_COMMIT_TAG": tag, "GITHUB_STEP_SUMMARY": "summary"}
        for condition, script in self.recipe.steps:
            applies = {
                "": not self.failed,
                "always()": True,
                "github.ref_type == 'tag' && env.GATE != ''": tag and env["GATE"] and not self.failed,
            }
            if applies[condition]:
                argv = ["bash", "-ec", script.replace(PROGRAM, str(self.folder / "seatrial"))]
                self.failed |= bool(
                    subprocess.run(argv, cwd=workspace, env=env, capture_output=True).returncode
                )
        assert (workspace / "healed").read_text() == "heal runs\n"
        return (workspace / "compared").read_text().strip() if (workspace / "compared").exists() else None


@pytest.fixture(params=["github", "gitlab"])
def project(request, tmp_path):
    return Project(tmp_path, recipes()[request.param])


def test_a_release_is_compared_with_the_previous_release(project):
    assert (project.push("nine", "v1.9"), project.failed) == ("none", False)
    assert [project.push("work"), project.push("candidate", "v1.10-rc1")] == ["nine", "nine"]
    assert [project.push("ten"), project.push(tag="v1.10"), project.job("v1.10")] == ["nine"] * 3
    assert (project.push("bad", "v1.11"), project.failed) == ("ten", True)
    assert (project.push("twelve", "v1.12"), project.failed) == ("ten", False)
    project.git("-C", "origin", "checkout", "-b", "maintenance", "v1.9")
    assert project.push("backport", "v1.9.1") == "nine"


def test_a_baseline_that_cannot_be_fetched_fails_the_job(project):
    project.push("first", "v1")
    assert (project.job("main", is_offline=True), project.failed) == (None, True)


def test_an_unedited_recipe_runs_the_standard_gate_and_pushes_nothing(project, tmp_path):
    project.env |= project.recipe.variables
    project.push("first", "v1")
    assert not project.failed
    assert (tmp_path / "job1/arguments").read_text().startswith("gate --network network.yaml --allow-exec ")
    assert not (tmp_path / "origin/.git/refs/notes").exists()


@pytest.mark.parametrize(
    "file", [FOLDER / "gitlab.yml", FOLDER.parents[1] / "Dockerfile"], ids=["gitlab", "image"]
)
def test_the_debian_images_get_mkfs_for_power_losses(file):
    assert re.search(r"^[^#]*apt-get install [^#\n]*e2fsprogs", file.read_text(), re.M)


def test_a_pull_request_from_a_fork_needs_no_secret_and_no_variable():
    recipe = read_recipe("github")
    assert "pull_request" in recipe[True]  # YAML 1.1 reads the key "on" as a boolean
    assert "pull_request_target" not in recipe[True]
    assert "vars." not in str(recipe)
    (step,) = (step for step in recipe["jobs"]["gate"]["steps"] if "secrets." in str(step))
    assert "head.repo.full_name == github.repository" in step["if"]


def test_only_a_pull_request_may_leave_the_program_unchanged(tmp_path):
    project = Project(tmp_path, recipes()["github"])
    project.push("first")
    project.env["GITHUB_BASE_REF"] = "main"
    project.job("main")
    assert ["--allow-same" in (tmp_path / f"job{n}/arguments").read_text() for n in (1, 2)] == [False, True]
