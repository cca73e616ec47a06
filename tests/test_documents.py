"""Documented commands are tested, generated pages are current, and links resolve."""

import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
import typer.main

from runner.cli.app import app
from tests.builders.ci_recipes import read_recipe

ROOT = Path(__file__).resolve().parents[1]
README = (ROOT / "README.md").read_text()
PAGES = sorted(p for p in [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("scenarios/**/*.md")])


def named(page):
    return str(page.relative_to(ROOT))


def commands():
    return re.findall(r"```sh\n(.+?)\n```", README, re.S)


def test_readme_starts_with_the_first_trial_command_and_the_ci_test_command():
    trial, tests = commands()[:2]
    assert "seatrial run scenarios/devnet/first.yaml" in trial
    assert tests in (ROOT / ".ci/run").read_text()


def test_the_generated_reference_is_not_stale():
    done = subprocess.run(
        [sys.executable, str(ROOT / "docs/generate.py"), "--check"], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr


def anchors(page):
    """Return the anchors that GitHub and GitLab derive from a page's headings."""
    text = re.sub(r"```.*?```", "", page.read_text(), flags=re.S)
    headings = re.findall(r"^#+ (.+)$", text, re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def relative_links(page):
    """Yield the file and the anchor of each link within the repository."""
    text = re.sub(r"```.*?```", "", page.read_text(), flags=re.S)
    for target in re.findall(r"\]\(([^)\s]+)\)", text):
        if "://" not in target:
            path, _, anchor = target.partition("#")
            yield (page.parent / path).resolve() if path else page, anchor


@pytest.mark.parametrize("page", PAGES, ids=named)
def test_relative_links_and_anchors_resolve(page):
    for goal, anchor in relative_links(page):
        assert goal.exists()
        if anchor:
            assert anchor in anchors(goal), goal


def test_user_pages_do_not_link_to_contributor_pages():
    internals = ROOT / "docs/contributing"
    linking = {
        named(page)
        for page in PAGES
        for goal, _ in relative_links(page)
        if goal.is_relative_to(internals) and not page.is_relative_to(internals)
    }
    assert linking <= {"CONTRIBUTING.md", "docs/README.md", "docs/architecture.md"}


SPEAKS_OF_OTHERS = {"CHANGELOG.md", "writing-a-fault.md"}
"""Pages that name files which were, or which their reader makes."""


@pytest.mark.parametrize("page", [p for p in PAGES if p.name not in SPEAKS_OF_OTHERS], ids=named)
def test_documented_file_paths_exist(page):
    for name in re.findall(r"`((?:runner|faults|tests|docs|scenarios)/[\w./-]+)`", page.read_text()):
        assert (ROOT / name).exists(), name


def test_ci_recipes_install_seatrial_with_pip_instead_of_from_a_checkout():
    github, gitlab = read_recipe("github"), read_recipe("gitlab")
    steps = github["jobs"]["gate"]["steps"]
    install = gitlab["gate"]["script"][0]
    assert install.endswith('pip install -q "seatrial[evm,grpc,kubernetes] @ $SEATRIAL_SOURCE"')
    assert install in [step.get("run") for step in steps]


def scenarios():
    """The scenarios of all pages, and the networks, each as the scenario that has nothing else."""
    for page in PAGES:
        if page.name in SPEAKS_OF_OTHERS:
            continue
        for number, text in enumerate(re.findall(r"```yaml\n(.+?)```", page.read_text(), re.S), 1):
            first = text.partition(":")[0]
            if first == "driver":
                text = "network:\n" + textwrap.indent(text, "  ")
            if first in ("driver", "network"):
                text = "seatrial: 2\n" + text
            if first in ("driver", "network", "seatrial") and "\ngate:" not in text:
                yield pytest.param(text, id=f"{named(page)}-{number}")


@pytest.mark.parametrize("text", [*scenarios()])
def test_documented_scenarios_are_valid(text):
    from runner.scenario import load

    assert load(text).problems == []


def test_documented_gate_file_is_valid(tmp_path):
    from runner.campaigns.gate.gate_file import read_gate

    (gate,) = re.findall(r"```yaml\n(seatrial: 2\ngate:.+?)```", (ROOT / "docs/ci.md").read_text(), re.S)
    (tmp_path / "devnet").symlink_to(ROOT / "scenarios" / "devnet")
    (tmp_path / "gates").mkdir()
    (tmp_path / "gates" / "launch.yaml").write_text(gate)
    assert read_gate(tmp_path / "gates" / "launch.yaml").problems == ()


def documented_commands(page):
    """Return the ``seatrial`` argument lists in a page's examples and prose."""
    text = page.read_text()
    if page.suffix == ".yml":
        text = f"```yaml\n{text}```"
    snippets = re.findall(r"```(?:sh|console|yaml)\n(.+?)```", text, re.S)
    snippets += re.findall(r"`([^`\n]+)`", re.sub(r"```.*?```", "", text, flags=re.S))
    for line in "\n".join(snippets).splitlines():
        for found in re.finditer(r"(?<![\w/.-])(?<!-n )(?:\S*/bin/)?seatrial ([a-z][^#;|>&]*)", line):
            yield found[1].split()


COMMAND = typer.main.get_command(app)
RECIPES = sorted(ROOT.glob("scenarios/gates/*.yml"))


@pytest.mark.parametrize("page", [p for p in PAGES + RECIPES if "reference" not in p.parts], ids=named)
def test_documented_commands_exist(page):
    """Their options and the scenario files that they name must also exist."""
    for arguments in documented_commands(page):
        command, rest = COMMAND, list(arguments)
        while hasattr(command, "commands") and rest:
            assert rest[0] in command.commands, arguments
            command = command.commands[rest.pop(0)]
        options = {option for parameter in command.params for option in parameter.opts}
        for argument in rest[: rest.index("--") if "--" in rest else None]:
            assert not argument.startswith("-") or argument in options, arguments
            file = argument.partition(":")[0]  # a quantity is FILE:FUNCTION
            assert not file.startswith("scenarios/") or list(ROOT.glob(file)), arguments


def test_troubleshooting_messages_exist_in_the_source():
    """In a quoted message, ``…`` stands for a variable part."""
    source = "\n".join(p.read_text() for room in ("runner", "faults") for p in ROOT.glob(f"{room}/**/*.py"))
    source = re.sub(r'"\s*\n\s*f?"', "", source)
    lists = (ROOT / "docs/troubleshooting.md").read_text().split("## Unexpected verdicts")[0]
    quoted = re.findall(r"^- `([^`]+)`", lists, re.M)
    assert quoted
    for message in quoted:
        for part in message.split("…"):
            assert part.strip() in source, message
