"""Installation of third-party node and monitoring programs, into a cache that all checkouts share.

To add a program, extend ``PROGRAMS``. Nodes find cached programs without PATH (see
``runner.networks.program_lookup.cache_directory``; ``SEATRIAL_PROGRAMS`` overrides the folder). This module
needs only Python.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from runner.networks.program_lookup import cache_directory, path

ROOT = Path(__file__).resolve().parents[2]


class InstallError(Exception):
    """A prerequisite of the installation is missing."""


@dataclass(frozen=True)
class GoProgram:
    """A Go program, built at a fixed version. ``takes`` is the build time on two cores."""

    package: str
    version: str
    takes: str
    flags: tuple[str, ...] = ()

    def find(self, name: str) -> Path | None:
        """The program of this very version, as nodes find it too."""
        link, staging = cache_directory() / name, cache_directory() / f"{name}-{self.version}"
        return link if staging.exists() and link.exists() and link.samefile(staging) else None

    def command(self, folder: Path, name: str) -> list[str]:
        """Return the command that builds the program into a folder, used as GOBIN."""
        return ["go", "install", *self.flags, f"{self.package}@{self.version}"]

    def get(self, name: str) -> None:
        """Build the program unless it is cached. An interrupted build is never used."""
        staging = cache_directory() / f"{name}-{self.version}"
        if not staging.exists():
            if shutil.which("go") is None:
                raise InstallError(f"Go is not installed: {name} is built from its module")
            print(f"building {name} {self.version}: once, {self.takes}", file=sys.stderr)
            with tempfile.TemporaryDirectory(dir=cache_directory(), prefix="building-") as folder:
                argv = self.command(Path(folder), name)
                if subprocess.run(argv, env={**os.environ, "GOBIN": folder}, check=False).returncode:
                    raise InstallError(f"{name} could not be built: see above")
                next(p for p in Path(folder).iterdir() if os.access(p, os.X_OK) and p.is_file()).rename(
                    staging
                )
        link = cache_directory() / f"{name}.new"
        link.unlink(missing_ok=True)
        link.symlink_to(staging.name)
        link.rename(cache_directory() / name)


@dataclass(frozen=True)
class OwnGoProgram(GoProgram):
    """A Go program whose source is the folder ``package`` of this repository."""

    @classmethod
    def of(cls, package: str, takes: str) -> OwnGoProgram:
        """Use the hash of the source as the version, so that a change causes a new build."""
        source = b"".join((ROOT / package / name).read_bytes() for name in ("main.go", "go.mod"))
        return cls(package, hashlib.sha256(source).hexdigest()[:12], takes)

    def command(self, folder: Path, name: str) -> list[str]:
        """Return the command that builds the program into a folder."""
        return ["go", "build", "-C", str(ROOT / self.package), "-buildvcs=false", "-o", str(folder / name)]


@dataclass(frozen=True)
class Collector(GoProgram):
    """An OpenTelemetry Collector of some parts, made by its makers' builder (``package``). The modules of
    ``parts`` have the builder's version.
    """

    parts: Mapping[str, str] = field(default_factory=dict)

    def command(self, folder: Path, name: str) -> list[str]:
        """Return the command that builds the program into a folder."""
        modules = {kind: [{"gomod": f"{module} {self.version}"}] for kind, module in self.parts.items()}
        manifest = folder / "manifest.yaml"
        manifest.write_text(json.dumps({"dist": {"name": name, "output_path": str(folder)}, **modules}))
        return ["go", "run", f"{self.package}@{self.version}", "--config", str(manifest)]


@dataclass(frozen=True)
class PackagedProgram:
    """A program of a Debian package."""

    package: str

    def find(self, name: str) -> Path | None:
        """The program that the system has."""
        found = shutil.which(name, path=path())
        return Path(found) if found else None

    def get(self, name: str) -> None:
        """Install the package, or explain how to."""
        argv = ["apt-get", "install", "-y", "-qq", "--no-install-recommends", self.package]
        if shutil.which("apt-get") is None:
            raise InstallError(
                f"{name} is not installed, and there is no apt-get to install '{self.package}' with"
            )
        if os.geteuid() != 0:
            raise InstallError(f"{name} is not installed: sudo {' '.join(argv)}")

        def done(argv: list[str]) -> bool:
            quiet = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
            return subprocess.run(argv, env=quiet, stdout=sys.stderr, check=False).returncode == 0

        if not done(argv) and not (done(["apt-get", "update", "-qq"]) and done(argv)):
            raise InstallError(f"{name} could not be installed: see above")


@dataclass(frozen=True)
class CondaProgram:
    """A program of packages of conda-forge, which have a folder of their own, with ``program`` in it."""

    packages: tuple[str, ...]
    program: str
    takes: str

    def find(self, name: str) -> Path | None:
        """The program of these very versions."""
        link, staging = cache_directory() / name, self._folder(name) / self.program
        return link if link.exists() and staging.exists() and link.samefile(staging) else None

    def get(self, name: str) -> None:
        """Install the packages. An interrupted installation starts again."""
        if shutil.which("micromamba") is None:
            raise InstallError(f"micromamba is not installed: {name} comes from conda-forge")
        print(f"installing {' '.join(self.packages)}: once, {self.takes}", file=sys.stderr)
        folder = self._folder(name)
        shutil.rmtree(folder, ignore_errors=True)
        argv = ["micromamba", "create", "-y", "-q", "-p", str(folder), "-c", "conda-forge", *self.packages]
        if subprocess.run(argv, stdout=sys.stderr, check=False).returncode:
            raise InstallError(f"{name} could not be installed: see above")
        (cache_directory() / name).unlink(missing_ok=True)
        (cache_directory() / name).symlink_to(folder / self.program)

    def _folder(self, name: str) -> Path:
        # The suffix avoids NAME-VERSION, which scenarios/known-bugs/install.sh uses for a single program.
        return cache_directory() / f"{name}-{self.packages[0].partition('=')[2]}-conda"


PROGRAMS: Mapping[str, GoProgram | PackagedProgram | CondaProgram] = {
    "cometbft": GoProgram("github.com/cometbft/cometbft/cmd/cometbft", "v0.38.26", "two minutes"),
    "geth": GoProgram(
        # It reaches into the runtime, which Go allows since 1.23 only where it is asked to.
        "github.com/ethereum/go-ethereum/cmd/geth",
        "v1.13.15",
        "three minutes",
        ("-ldflags=-checklinkname=0",),
    ),
    "gossip-node": OwnGoProgram.of("scenarios/libp2p/node", "two minutes"),
    "porcupine": OwnGoProgram.of("tests/networks/porcupine", "ten seconds"),
    "kwok": GoProgram("sigs.k8s.io/kwok/cmd/kwok", "v0.7.0", "five minutes"),
    "otelcol": Collector(
        "go.opentelemetry.io/collector/cmd/builder",
        "v0.166.0",
        "five minutes",
        parts={
            "receivers": "go.opentelemetry.io/collector/receiver/otlpreceiver",
            "exporters": "github.com/open-telemetry/opentelemetry-collector-contrib/exporter/fileexporter",
        },
    ),
    "actionlint": CondaProgram(("actionlint=1.7.12",), "bin/actionlint", "ten seconds"),
    "consul": CondaProgram(("consul=1.7.3",), "bin/consul", "half a minute"),
    "docker-compose": CondaProgram(("docker-compose=5.5.1",), "bin/docker-compose", "half a minute"),
    "etcd": PackagedProgram("etcd-server"),
    "helm": CondaProgram(("kubernetes-helm=4.2.0",), "bin/helm", "half a minute"),
    "litecoind": PackagedProgram("litecoind"),
    "nats-server": PackagedProgram("nats-server"),
    "opensearch": CondaProgram(
        ("opensearch=3.5.0", "openjdk=21"), "libexec/opensearch/bin/opensearch", "two minutes, 800 MB"
    ),
    "redis-server": PackagedProgram("redis-server"),
}


def find(name: str) -> Path | None:
    """Return the program if it is installed."""
    return PROGRAMS[name].find(name)


def get(name: str) -> Path:
    """Return the program, building or installing it if needed.

    Concurrent callers wait for the build. Raises InstallError.
    """
    cache_directory().mkdir(parents=True, exist_ok=True)
    with (cache_directory() / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if find(name) is None:
            PROGRAMS[name].get(name)
    found = find(name)
    if found is None:
        raise InstallError(f"{name} is still not there")
    return found
