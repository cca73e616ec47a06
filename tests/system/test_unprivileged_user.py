"""Running as an unprivileged user without a home directory, from read-only files."""

from __future__ import annotations

import os
import pwd
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests import world_readable_checkout
from tests.system.conftest import ROOT, CommandResult, host_state

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]


def can_run(path: str) -> bool:
    """Return whether user nobody can execute a program."""
    script = "import os, sys; os.setuid(65534); sys.exit(not os.access(sys.argv[1], os.X_OK))"
    return subprocess.run([sys.executable, "-c", script, path], check=False).returncode == 0


@pytest.fixture(scope="module")
def interpreter() -> list[str]:
    """A Python of this version, with the installed packages, that user nobody can run."""
    version = f"python{sys.version_info[0]}.{sys.version_info[1]}"
    # A link to the interpreter may lead through a private folder.
    for path in map(os.path.realpath, (sys.executable, f"/usr/bin/{version}", f"/usr/local/bin/{version}")):
        if can_run(path):
            return [path]
    pytest.skip(f"user nobody can start no {version} here")


@pytest.fixture
def user_folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder that user nobody owns and can reach."""
    path = Path("/tmp") / f"seatrial-nobody-{os.getpid()}-{time.monotonic_ns()}"
    path.mkdir(mode=0o755)
    shutil.chown(path, "nobody")
    yield path
    shutil.rmtree(path)


@pytest.fixture
def checkout(user_folder: Path) -> Path:
    """A copy of the tree, owned by root and read-only for user nobody."""
    copy = user_folder / "checkout"
    copy.mkdir(mode=0o755)
    for part in ("runner", "faults", "seatrial", "scenarios"):
        shutil.copytree(ROOT / part, copy / part, ignore=shutil.ignore_patterns("__pycache__"))
    subprocess.run(["chmod", "-R", "a+rX,a-w", str(copy)], check=True)
    return copy


def as_nobody(interpreter: list[str], checkout: Path, *arguments: str) -> subprocess.Popen[str]:
    nobody = pwd.getpwnam("nobody")
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": f"{checkout}:{world_readable_checkout.packages()}",
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    return subprocess.Popen(
        [*interpreter, "-m", "runner.cli.main", *arguments],
        cwd=checkout,
        env=environment,
        user=nobody.pw_uid,
        group=nobody.pw_gid,
        extra_groups=[],
        text=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )


def end(process: subprocess.Popen[str], within_s: float = 90) -> CommandResult:
    try:
        out, err = process.communicate(timeout=within_s)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGTERM)
        out, err = process.communicate(timeout=15)
    return CommandResult(process.returncode, out, err)


def test_first_scenario_holds_unprivileged_from_a_read_only_checkout(interpreter, checkout, user_folder):
    before = host_state()
    out = user_folder / "runs"
    arguments = ["run", "scenarios/devnet/first.yaml", "--json", "--out", str(out)]
    ended = end(as_nobody(interpreter, checkout, *arguments))
    assert ended.code == 0, str(ended)
    verdict = ended.verdict
    assert {f["kind"] for f in verdict["faults"]} == {"partition", "kill", "clock"}
    assert all(f["effective"] is True and f["healed"] is True for f in verdict["faults"])
    assert host_state() == before
    assert (next(out.iterdir()) / "verdict.json").stat().st_uid == pwd.getpwnam("nobody").pw_uid


def test_custom_node_programs_can_be_faulted_by_an_unprivileged_user(interpreter, checkout, user_folder):
    scenario = user_folder / "own.yaml"
    scenario.write_text(
        "seatrial: 1\nname: own\nseed: 1\nnetwork:\n  driver: local\n"
        '  nodes: {names: s, count: 3, run: [sh, -c, "while :; do date +%s; sleep 0.2; done"]}\n'
        "timeline:\n  - {at: 500ms, for: 2s, clock: {of: s1, offset: +1h}, name: ahead}\n"
        "  - {at: 500ms, for: 1s, pause: s2, name: asleep}\n  - {at: 500ms, for: 1s, kill: s3, name: gone}\n"
        "expect:\n  - {after: faults, within: 1s, hold: 500ms, that: up}\n"
    )
    ended = end(
        as_nobody(interpreter, checkout, "run", str(scenario), "--json", "--out", str(user_folder / "o"))
    )
    assert ended.code == 0, str(ended)


def test_activities_run_unprivileged_and_import_modules_next_to_the_scenario(
    interpreter, checkout, user_folder
):
    (user_folder / "beside.py").write_text("import os\n\n\ndef who():\n    return os.getuid()\n")
    who = "provider: {type: python, module: beside, func: who}"
    scenario = user_folder / "foreign.yaml"
    scenario.write_text(
        "seatrial: 1\nname: foreign\nseed: 1\nnetwork: {driver: local, nodes: {count: 4, use: devnet}}\n"
        f"chaostoolkit: {{rollbacks: [{{{who}}}]}}\n"
        f"timeline:\n  - {{at: 500ms, activity: {{{who}}}, name: asks}}\n"
        f"expect:\n  - {{after: asks, within: 5s, that: {{probe: {{tolerance: 65534, {who}}}}}}}\n"
    )
    arguments = ["run", str(scenario), "--allow-exec", "--json", "--out", str(user_folder / "o")]
    ended = end(as_nobody(interpreter, checkout, *arguments))
    assert ended.code == 0, str(ended)


def test_unwritable_output_directory_is_an_error_without_a_traceback(interpreter, checkout, user_folder):
    arguments = ["run", "scenarios/devnet/first.yaml", "--json"]
    ended = end(as_nobody(interpreter, checkout, *arguments))
    assert ended.code in (2, 4), str(ended)
    assert "Traceback" not in ended.err
    assert "runs" in ended.err


def test_checkout_uses_its_own_agent_instead_of_an_installed_copy(tmp_path):
    shutil.copytree(ROOT / "faults", tmp_path / "faults", ignore=shutil.ignore_patterns("__pycache__"))
    (tmp_path / "faults/agent/host/local_startup.py").write_text(
        "def boot(*_):\n    print('of this checkout')\n"
    )
    argv = [sys.executable, "-E", "-s", str(tmp_path / "faults/agent/__main__.py")]
    done = subprocess.run(
        argv, text=True, capture_output=True, stdin=subprocess.DEVNULL, cwd="/", check=False
    )
    assert done.stdout == "of this checkout\n", done.stderr
