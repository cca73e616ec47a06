"""The benches that the suite runs on: those of this project, and one that is named with ``--bench``."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

import pytest

from tests.conformance.bench import Bench
from tests.conformance.driver_session import Session

CLUSTER = (pytest.mark.cluster, pytest.mark.root, pytest.mark.timeout(400))
BUILT_IN = {
    "local": ("tests.conformance.local_bench:LocalBench", [pytest.mark.lab, pytest.mark.root]),
    "attach": ("tests.conformance.attach_bench:AttachBench", [pytest.mark.root]),
    "docker": ("tests.conformance.docker_bench:DockerBench", [pytest.mark.root]),
    "kubernetes": ("tests.conformance.kubernetes_bench:KubernetesBench", [*CLUSTER]),
    "two-hosts": ("tests.conformance.two_hosts_bench:TwoHostsBench", [pytest.mark.root]),
    "ssh": ("tests.conformance.ssh_bench:SshBench", [pytest.mark.root]),
    "cloud": ("tests.conformance.ssh_bench:CloudBench", [pytest.mark.root, pytest.mark.timeout(400)]),
    "containers-over-ssh": ("tests.conformance.ssh_bench:Containers", [pytest.mark.root]),
    "fake": ("tests.conformance.fake_driver:FakeBench", []),
}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--bench", metavar="MODULE:CLASS", help="hold this driver to the contract, and no other")


def on(*names: str, in_ci: Collection[str] = ("local", "attach", "fake")) -> pytest.MarkDecorator:
    """Run a test on these benches. Only ``.ci/full`` runs it on those that are not ``in_ci``."""
    benches = [
        pytest.param(where, id=name, marks=marks if name in in_ci else [*marks, pytest.mark.full])
        for name, (where, marks) in BUILT_IN.items()
        if name in names
    ]
    return pytest.mark.parametrize("bench", benches, indirect=True)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    chosen = [m.args[0] for m in metafunc.definition.iter_markers("parametrize")]
    if "bench" not in metafunc.fixturenames or "bench" in chosen:
        return
    named = metafunc.config.getoption("--bench", None)
    metafunc.parametrize(*(("bench", [named]) if named else on(*BUILT_IN).args), indirect=True)


@pytest.fixture
def bench(request: pytest.FixtureRequest) -> Iterator[Bench]:
    """A fresh network; a test marked ``can`` is skipped where it cannot do that."""
    module, _, name = request.param.partition(":")
    instance: Bench = getattr(importlib.import_module(module), name)()
    try:
        for mark in request.node.iter_markers("can"):
            lacking = [what for what in mark.args if what not in instance.can]
            if lacking:
                pytest.skip(f"this driver does not claim: {', '.join(lacking)}")
        yield instance
    finally:
        instance.close()


@pytest.fixture
def sessions(bench: Bench, tmp_path: Path) -> Iterator[Callable[..., Session]]:
    """Provide a function that opens and starts a driver. Drivers left open are closed afterwards."""
    opened: list[Session] = []

    def make(*, start: bool = True, **how: object) -> Session:
        session = Session(bench, tmp_path / f"run{len(opened)}", **how)
        opened.append(session)
        if start:
            session.start()
        return session

    yield make
    bench.hinder(False)
    for session in opened:
        session.close()


@pytest.fixture
def session(sessions: Callable[..., Session]) -> Session:
    """A network that is open and started."""
    return sessions()
