"""Third-party programs are built once, at the requested version, and nodes can find them."""

import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from runner.networks import program_lookup as found
from runner.scenario.files import bundled_examples
from tests.networks import program_installer

ROOT = Path(__file__).resolve().parents[2]
GO = """#!/bin/sh
echo "$@" >>"$(dirname "$0")/calls"
sleep 0.3
printf '#!/bin/sh\\necho "$0"\\n' >"$GOBIN/cometbft"
chmod +x "$GOBIN/cometbft"
"""


@pytest.fixture
def program_cache(tmp_path, monkeypatch):
    """A program cache, and a fake 'go' that records its arguments."""
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "go").write_text(GO)
    (tools / "go").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tools}:/usr/bin:/bin")
    monkeypatch.setenv("SEATRIAL_PROGRAMS", str(tmp_path / "kept"))
    return tools


def test_concurrent_requests_share_one_build(program_cache, tmp_path):
    argv = [sys.executable, "-m", "tests.networks", "build", "cometbft"]
    both = [subprocess.Popen(argv, cwd=ROOT, text=True, stdout=subprocess.PIPE) for _ in range(2)]
    outputs = {process.communicate(timeout=30)[0].strip() for process in both}
    program = tmp_path / "kept" / "cometbft"
    assert outputs == {f"cometbft: {program}"}
    version = program_installer.PROGRAMS["cometbft"].version
    assert (
        program_cache / "calls"
    ).read_text() == f"install github.com/cometbft/cometbft/cmd/cometbft@{version}\n"
    assert subprocess.check_output(["cometbft"], env={"PATH": found.path()}, text=True).strip() == str(
        program
    )


def test_building_a_new_program_version_keeps_the_old_version(program_cache, monkeypatch):
    old = program_installer.get("cometbft").resolve()
    newer = program_installer.GoProgram("example.org/cometbft", "v9.9.9", "a moment")
    monkeypatch.setitem(program_installer.PROGRAMS, "cometbft", newer)
    assert program_installer.find("cometbft") is None
    assert program_installer.get("cometbft").resolve().name == "cometbft-v9.9.9"
    assert old.exists()


def test_failed_build_installs_nothing(program_cache, tmp_path):
    (program_cache / "go").write_text("#!/bin/sh\ntouch $GOBIN/cometbft\nexit 1\n")
    with pytest.raises(program_installer.InstallError, match="could not be built"):
        program_installer.get("cometbft")
    assert program_installer.find("cometbft") is None
    assert [p.name for p in (tmp_path / "kept").iterdir()] == ["lock"]


def test_missing_go_toolchain_is_reported(program_cache):
    (program_cache / "go").unlink()
    with pytest.raises(program_installer.InstallError, match="Go is not installed"):
        program_installer.get("cometbft")


@pytest.mark.quick
def test_install_hints_in_the_examples_match_the_commands_of_the_program_installer():
    files = bundled_examples.root().glob("*/network.yaml")
    recorded = ("avalanche", "ethereum")  # CI does not install these programs
    networks = [yaml.safe_load(file.read_text()) for file in files if file.parent.name not in recorded]
    hints = {name: hint for network in networks for name, hint in network.get("needs", {}).items()}
    assert {"cometbft", "etcd"} <= set(hints)
    for name, hint in hints.items():
        program = program_installer.PROGRAMS[name]
        if isinstance(program, program_installer.OwnGoProgram):
            assert hint == f"go build -C {program.package} -o ~/.cache/seatrial/programs/{name}"
        elif isinstance(program, program_installer.GoProgram):
            assert hint.endswith(" ".join(program.command(found.cache_directory(), name)))
        else:
            assert hint == f"sudo apt-get install {program.package}"
