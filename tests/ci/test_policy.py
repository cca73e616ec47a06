"""The retry and skip policy, applied to real pytest runs of small generated suites."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.ci import skips
from tests.ci.__main__ import review
from tests.ci.plugin import VARIABLE

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[2]
HEAD = """
import os, pathlib, socket, pytest

def first_attempt(name):
    with open(name, "a") as file:
        file.write("x")
    return os.path.getsize(name) == 1
"""
HELD_RUN = """(tmp_path / "verdict.json").write_text('{"verdict": "held"}'); """
FALSE_PASSES = [
    'got = "held"; assert got == "violated"',
    'got = "held"; assert got != "held"',
    'got, wanted = "launch", "cannot tell"; assert got == wanted',
    "code = 0; assert code == 1",
    "code = 0; assert code in (1, 3)",
    'code = 0; assert (code, "a") == (3, "a")',
    'got = {"a": "violated", "b": "held"}; assert got == {"a": "violated", "b": "unknown"}',
    'got = ["held"]; assert all(one == "violated" for one in got)',
    'got = {"held", "violated"}; assert got == {"violated"}',
    HELD_RUN + "reasons = []; reasons[0]",
    HELD_RUN + 'out = "fine"; assert "violated" in out',
]
FLAKES = [
    "raise TimeoutError",
    "code = 3; assert code == 0",
    'got = "inconclusive"; assert got == "held"',
    'got = ["held", "unknown"]; assert got == ["held", "violated"]',
    HELD_RUN + "packets = 0; assert packets == 1",
]


def flaky(name, statements, mark="@pytest.mark.lab"):
    """Return a test that runs the statements on its first attempt, and passes afterwards."""
    body = "".join(f"        {line}\n" for line in statements.split("; "))
    return f"{mark}\ndef test_{name}(tmp_path):\n    if first_attempt('{name}'):\n{body}"


@pytest.fixture
def ci(tmp_path):
    """Run pytest and then the policy on modules with the given texts, as .ci/run does."""

    def run(*modules, options=()):
        (tmp_path / "tests").mkdir()
        (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -p xdist -p tests.ci.plugin\nmarkers = lab")
        for number, text in enumerate(modules):
            (tmp_path / f"tests/test_{number}.py").write_text(HEAD + text)
        env = {VARIABLE: "record", "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        how = {"cwd": tmp_path, "env": os.environ | env, "capture_output": True, "text": True}
        how["env"]["PYTEST_ADDOPTS"] = f"--basetemp={tmp_path / 'temp'}"
        first = subprocess.run([sys.executable, "-m", "pytest", *options], **how)
        return subprocess.run([sys.executable, "-m", "tests.ci", str(first.returncode)], **how)

    return run


def test_live_tests_are_retried_once(ci, tmp_path):
    marked = [flaky(f"live{n}", text) for n, text in enumerate(FLAKES)]
    unmarked = flaky("live_socket", 'socket.create_server(("127.0.0.1", 0)).close(); assert False', "")
    done = ci(*marked, unmarked, options=["-n1"])
    assert done.returncode == 0, done.stdout
    assert [file.read_text() for file in tmp_path.glob("live*")] == ["xx"] * (len(FLAKES) + 1)
    assert len((tmp_path / "retried").read_text().splitlines()) == len(FLAKES) + 1


def test_ci_never_retries_a_false_held_verdict_or_a_test_that_uses_no_live_network(ci, tmp_path):
    false = [flaky(f"once{n}", text) for n, text in enumerate(FALSE_PASSES)]
    done = ci(*false, flaky("once_pure", "assert False", ""), flaky("live", "assert False"))
    assert done.returncode == 1
    assert done.stdout.count("false held or launch") == len(FALSE_PASSES), done.stdout
    assert "test_once_pure failed and is not retried: it uses no live network" in done.stdout
    assert {file.read_text() for file in tmp_path.glob("once*")} == {"x"}


def test_unlisted_skips_failed_retries_and_collection_errors_fail_ci(ci):
    done = ci(
        "def test_a(): pytest.skip('no etcd')",
        "pytest.skip('no browser', allow_module_level=True)",
        "@pytest.mark.lab\ndef test_twice(): assert False",
        flaky("gone", "assert False") + "    pytest.skip('no daemon')",
        "import missing_module",
        options=["-n1"],
    )
    problems = "\n".join(line for line in done.stdout.splitlines() if line.startswith("CI FAILURE"))
    assert done.returncode == 1
    for text in ("no etcd", "no browser", "test_twice failed twice", "no daemon", "test_4.py failed"):
        assert text in problems


def test_ci_fails_if_some_tests_never_ran_even_though_the_retry_of_a_failed_test_passed(ci):
    done = ci(flaky("live", "assert False"), "def test_later(): pass", options=["-x"])
    assert done.returncode == 1
    assert "1 tests did not run" in done.stdout


def test_ci_fails_if_pytest_leaves_no_record_of_its_run(tmp_path):
    assert review(tmp_path / "record", 1) == ["pytest did not start or did not finish (exit code 1)"]


def test_a_skip_is_allowed_only_if_both_test_id_and_reason_match_the_allowlist():
    test, reason = "tests/conformance/test_contract.py::test_a[local]", "this driver does not claim: held"
    assert skips.allowed(test, reason)
    assert not skips.allowed(test, "dockerd does not run here")
    assert not skips.allowed("tests/system/test_docker.py::test_a", reason)
