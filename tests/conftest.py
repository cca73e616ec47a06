"""Makes ``tests`` importable, and skips tests that need root or a program that is unavailable."""

import gc
import os
import re
import shutil
import signal
import sys
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest
from hypothesis import settings

from tests.ci import plugin, shipped, stages
from tests.cluster.fixture import cluster, lone_cluster, running_cluster  # noqa: F401 - for all tests
from tests.recorded import store

settings.register_profile("any machine", deadline=None)  # how long an example takes is no assertion
settings.load_profile("any machine")
gc.set_threshold(50_000)  # with the default, the collector takes a seventh of the tests' CPU time
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # each of thousands of subprocesses would compile its modules
os.environ["PATH"] += os.pathsep + str(Path(sys.executable).parent)  # for ansible-inventory

LIVE_FOLDERS = frozenset(["browser", "emulated", "uml"])

HERE = Path(__file__).parent
RECURSION_LIMIT = sys.getrecursionlimit()

PROBE_TOOLS = {"nft": "nftables", "ip": "iproute2", "tc": "iproute2", "nsenter": "util-linux"}
"""Programs with which tests inspect the kernel → their Debian package."""


@pytest.fixture(scope="session", autouse=True)
def kept() -> Iterator[None]:
    """Finally remove the resources that benches share between the tests of a process."""
    yield
    if "tests.conformance.bench" in sys.modules:
        sys.modules["tests.conformance.bench"].KEPT.close()


@pytest.fixture(autouse=True)
def isolated_secrets() -> Iterator[None]:
    """Keep one test's credentials from being redacted in the next."""
    yield
    if "runner.redaction" in sys.modules:
        sys.modules["runner.redaction"].REGISTRY.clear()
        sys.modules["runner.redaction"].IN_LOGS.clear()
    if "runner.redaction.placeholders" in sys.modules:
        sys.modules["runner.redaction.placeholders"].VALUES.clear()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--stage", choices=[*stages.RUN, *stages.FULL], help="run only the tests of this CI stage"
    )
    parser.addoption("--record", action="store_true", help="renew tests/recorded from the trials that run")


def pytest_configure(config: pytest.Config) -> None:
    """Select the quick tests by default; ``pytest tests`` runs all."""
    config.pluginmanager.register(plugin)
    # A shell starts a background job with these signals ignored, which every subprocess would inherit.
    for number, handler in ((signal.SIGINT, signal.default_int_handler), (signal.SIGQUIT, signal.SIG_DFL)):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, handler)
    chosen = config.option.markexpr or config.option.keyword or config.option.stage
    if not chosen and config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        config.option.markexpr = "not long"


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the files that can have none of the selected tests."""
    stage = config.option.stage or ("quick" if config.option.markexpr == "not long" else None)
    if not stage or not collection_path.match("test_*.py"):
        return None
    return not stages.may_have(stage, str(collection_path.relative_to(HERE.parent))) or None


def pytest_collection_finish() -> None:
    """Restore the recursion limit. Importing ``eth_account`` raises it until deep input crashes Python."""
    sys.setrecursionlimit(RECURSION_LIMIT)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Set the markers that follow from a test's folder, scenario or other markers, and select the stage."""
    runs_shipped = shipped.matcher(shipped.by_scenario().values())
    for item in items:
        path = item.path.relative_to(HERE)
        if path.parts[0] in stages.LONG_FOLDERS and not item.get_closest_marker("quick"):
            item.add_marker("long")
        if path.parts[0] in LIVE_FOLDERS:
            item.add_marker("live")
        if runs_shipped.match(item.nodeid):
            item.add_marker("shipped")
        is_long_trial = item.get_closest_marker("system") and not item.get_closest_marker("quick")
        if is_long_trial and not stages.is_core(item):
            item.add_marker("full")
        if is_long_trial or item.get_closest_marker("full"):
            item.add_marker("long")
    for item in stages.unsampled(items):
        item.add_marker("full")
        item.add_marker("long")
    if stage := config.option.stage:
        config.hook.pytest_deselected(items=[item for item in items if stages.stage_of(item) != stage])
        items[:] = [item for item in items if stages.stage_of(item) == stage]


def pytest_runtest_setup(item: pytest.Item) -> None:
    if os.geteuid() != 0 and item.get_closest_marker("root"):
        pytest.skip("needs root")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    yield  # raises if the test fails
    is_live = stages.is_live(mark.name for mark in item.iter_markers())
    if item.config.option.record and is_live and "tmp_path" in item.funcargs:
        store.record_test(item.nodeid, item.funcargs["tmp_path"])


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Skip a test that failed because a probe tool is missing, and say how to install it."""
    report = yield
    program = _missing_tool(call.excinfo.value) if call.excinfo and report.failed else None
    if program is not None:
        path, line, _ = item.location
        report.outcome = "skipped"
        report.longrepr = (path, line or 0, f"{program} is missing (Debian: {PROBE_TOOLS[program]})")
    return report


def _missing_tool(error: BaseException) -> str | None:
    """Return the missing tool that caused an error, if any."""
    output = getattr(error, "stderr", None) or ""
    text = f"{error} {output if isinstance(output, str) else output.decode(errors='replace')}"
    if not re.search(r"No such file|not found|exec of|status 127", text):
        return None
    words = set(re.findall(r"\w+", text))
    return next((p for p in PROBE_TOOLS if p in words and shutil.which(p) is None), None)
