"""The CI recipes in ``scenarios/gates``: their shell steps, and the files that they upload."""

import base64
import re
import shutil
from dataclasses import dataclass
from pathlib import Path

import yaml

from runner.records.compression import open_content

FOLDER = Path(__file__).parents[2] / "scenarios/gates"
PROGRAM = "/tmp/venv/bin/seatrial"
CANARY = "canary-7f3a9c51e8d2b640"


@dataclass(frozen=True)
class Recipe:
    """``steps`` has each script that calls Seatrial or Git, with its condition in GitHub's syntax."""

    steps: list[tuple[str, str]]
    patterns: list[str]
    variables: dict[str, str]

    def upload(self, workspace: Path, to: Path) -> Path:
        """Copy the artifact; as in both CI systems, a folder that matches is taken whole."""
        for match in (path for pattern in self.patterns for path in workspace.glob(pattern)):
            copy = to / match.relative_to(workspace)
            copy.parent.mkdir(parents=True, exist_ok=True)
            (shutil.copytree if match.is_dir() else shutil.copy)(match, copy)
        return to


def read_recipe(name: str) -> dict:
    return yaml.safe_load((FOLDER / f"{name}.yml").read_text())


def recipes() -> dict[str, Recipe]:
    github, gitlab = read_recipe("github"), read_recipe("gitlab")
    steps, job = github["jobs"]["gate"]["steps"], gitlab["gate"]
    (upload,) = (step for step in steps if "upload-artifact" in step.get("uses", ""))
    scripts = {
        "github": [(step.get("if", ""), step.get("run", "")) for step in steps],
        "gitlab": [*(("", s) for s in job["script"]), *(("always()", s) for s in job["after_script"])],
    }
    patterns = {"github": upload["with"]["path"].split(), "gitlab": job["artifacts"]["paths"]}
    variables = {"github": github["env"], "gitlab": job["variables"]}
    return {
        name: Recipe(
            [step for step in found if re.search(f"{PROGRAM}|git ", step[1])], patterns[name], variables[name]
        )
        for name, found in scripts.items()
    }


def files_with_canary(folder: Path) -> list[str]:
    """List the files that contain the canary: as text, in base64 or in a compressed journal."""
    forms = (CANARY.encode(), base64.b64encode(CANARY.encode()[:21]))
    found = []
    for file in filter(Path.is_file, folder.rglob("*")):
        with open_content(file.with_name(file.name.removesuffix(".xz"))) as content:
            data = content.read()
        found += [str(file.relative_to(folder))] * any(form in data for form in forms)
    return found


def uploaded_gates(workspace: Path) -> list[Path]:
    """Return each recipe's copy of the one gate in ``runs``, after checking that it has no canary."""
    artifacts = [
        recipe.upload(workspace, workspace / f"artifact-{name}") for name, recipe in recipes().items()
    ]
    assert [files_with_canary(artifact) for artifact in artifacts] == [[], []]
    return [next(artifact.glob("runs/*/gate.json")).parent for artifact in artifacts]
