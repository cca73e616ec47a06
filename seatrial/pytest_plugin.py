"""The pytest plug-in: a network fixture, and scenario files as tests.

pytest loads this module in every project where Seatrial is installed, so it imports nothing heavy and does
nothing unless a test or an option requests it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any, Unpack

import pytest

import seatrial
from seatrial._launcher import use_own_packages

if TYPE_CHECKING:
    from runner.api.running import Options, Source

_NETWORKS = pytest.StashKey[ExitStack]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options."""
    group = parser.getgroup("seatrial")
    collect = "Collect Seatrial scenario files as tests."
    group.addoption("--seatrial", action="store_true", help=collect)
    parser.addini("seatrial_collect", collect, type="bool", default=False)
    group.addoption("--seatrial-out", metavar="DIR", default="runs", help="Create run directories here.")
    group.addoption("--seatrial-seed", metavar="N", type=int, help="Random seed for target selection.")
    group.addoption(
        "--seatrial-allow-exec", action="store_true", help="Allow scenarios to run external code."
    )


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker."""
    config.addinivalue_line("markers", "seatrial: a collected Seatrial scenario file")


def _options(config: pytest.Config) -> Options:
    return {
        "out": config.invocation_params.dir / Path(config.getoption("seatrial_out")).expanduser(),
        "seed": config.getoption("seatrial_seed"),
        "allow_exec": config.getoption("seatrial_allow_exec"),
        "progress": True,
    }


@pytest.fixture
def seatrial_network(request: pytest.FixtureRequest) -> Iterator[Callable[..., seatrial.Network]]:
    """Start networks like ``seatrial.network``. They are healed and judged when the test ends."""
    with ExitStack() as networks:
        request.node.stash[_NETWORKS] = networks

        def start(source: Source, **options: Unpack[Options]) -> seatrial.Network:
            __tracebackhide__ = True
            return networks.enter_context(seatrial.network(source, **(_options(request.config) | options)))

        yield start


@pytest.hookimpl(hookwrapper=True)  # not 'wrapper', which would crash projects on older pytest versions
def pytest_runtest_call(item: pytest.Item) -> Generator[None, Any]:
    """Close networks as part of the test. A failure in fixture teardown would leave the test passed."""
    __tracebackhide__ = True
    outcome = yield
    if _NETWORKS in item.stash:
        try:
            item.stash[_NETWORKS].__exit__(*outcome.excinfo or (None, None, None))
        except seatrial.SeatrialError as error:
            outcome.force_exception(pytest.fail.Exception(f"{type(error).__name__}: {error}", pytrace=False))


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Collect scenario files if requested."""
    wanted = parent.config.getoption("seatrial") or parent.config.getini("seatrial_collect")
    if not wanted or file_path.suffix not in (".yaml", ".yml") or not _is_scenario(file_path):
        return None
    return ScenarioFile.from_parent(parent, path=file_path)


def _is_scenario(file: Path) -> bool:
    """Recognize scenarios, even invalid ones, but not gates or the copies in stored runs."""
    use_own_packages()
    from runner.scenario.document.file_kinds import top_level_keys
    from runner.scenario.resolved_keys import RESOLVED

    keys = top_level_keys(file)
    if not keys:
        return re.search(rb"^seatrial *:", file.read_bytes(), re.MULTILINE) is not None
    return ("seatrial" in keys or {"network", "timeline"} <= keys) and keys.isdisjoint({"gate", RESOLVED})


class ScenarioFile(pytest.File):
    """A scenario file."""

    def collect(self) -> Iterator[pytest.Item]:
        """Yield the file's trial."""
        item = ScenarioItem.from_parent(self, name=self.path.stem)
        item.add_marker("seatrial")
        yield item


class ScenarioItem(pytest.Item):
    """One trial, which passes only if it held."""

    def runtest(self) -> None:
        """Run the trial."""
        run = seatrial.run(self.path, **_options(self.config))
        self.user_properties += [("seatrial_run", str(run.folder)), ("seatrial_seed", run.result.seed)]
        run.assert_held()

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Show the reasons without a traceback."""
        if isinstance(excinfo.value, seatrial.SeatrialError):
            return f"{excinfo.typename}: {excinfo.value}"
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int, str]:
        """Return the location and the heading of the report."""
        return self.path, 0, f"scenario {self.name}"
