"""Records a pytest run for ``python -m tests.ci``, in the file that ``SEATRIAL_CI_RECORD`` names."""

import json
import os
import sys
import threading
from collections import Counter
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.ci import false_pass
from tests.ci.stages import is_live

VARIABLE = "SEATRIAL_CI_RECORD"
LIVE_EVENTS = frozenset(["socket.bind", "socket.connect", "os.kill", "os.killpg"])
"""Audit events that show an unmarked test using real sockets or signals."""


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Classifier())
    # Removed from the environment, so that workers and nested pytest runs do not overwrite the record.
    if path := os.environ.pop(VARIABLE, None):
        config.pluginmanager.register(Recorder(Path(path)))


class Classifier:
    """Sets ``no_retry`` on each failed report: why it must not be retried, or an empty string."""

    def __init__(self) -> None:
        self._live = False
        self._comparisons: list[false_pass.Comparison] = []
        sys.addaudithook(self._audit)

    def _audit(self, event: str, _: object) -> None:
        if event in LIVE_EVENTS and threading.current_thread() is threading.main_thread():
            self._live = True

    def pytest_runtest_logstart(self) -> None:
        self._live = False

    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> None:
        self._comparisons.append((op, left, right))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Function, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.failed and call.excinfo:
            report.no_retry = self._no_retry(item, call.excinfo)
        self._comparisons.clear()
        return report

    def _no_retry(self, item: pytest.Function, error: pytest.ExceptionInfo[BaseException]) -> str:
        if not self._live and not is_live(mark.name for mark in item.iter_markers()):
            return "it uses no live network or kernel"
        tests = item.config.rootpath / "tests"
        frames = [f for f in error.traceback if isinstance(f.path, Path) and f.path.is_relative_to(tests)]
        statement = str(frames[-1].statement) if frames else ""
        if false_pass.suspected(statement, self._comparisons, (item.funcargs or {}).get("tmp_path")):
            return "it may show a false held or launch"
        return ""


class Recorder:
    """Collects the failures, skips and durations of all workers."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._failed: dict[str, str] = {}
        self._skipped: dict[str, str] = {}
        self._seconds: Counter[str] = Counter()

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self._add(report)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration
        self._add(report)

    def _add(self, report: pytest.CollectReport | pytest.TestReport) -> None:
        if report.failed and not self._failed.get(report.nodeid):
            self._failed[report.nodeid] = getattr(report, "no_retry", "it failed outside the test's code")
        elif report.skipped:
            expected = hasattr(report, "wasxfail")
            self._skipped[report.nodeid] = f"xfail: {report.wasxfail}" if expected else report.longrepr[2]

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        record = {
            "unfinished": max(0, session.testscollected - len(self._seconds)),
            "failed": self._failed,
            "skipped": self._skipped,
            "seconds": self._seconds,
        }
        self._path.write_text(json.dumps(record))
