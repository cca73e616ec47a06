"""Building the cluster's single binary from Go modules, cached between runs."""

from __future__ import annotations

import lzma
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

VERSION = "v1.37.3"
SOURCES = Path(__file__).resolve().parent / "programs"
CACHE = Path(
    os.environ.get("SEATRIAL_CLUSTER_CACHE")
    or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "seatrial" / "cluster"
)
PROGRAM = CACHE / f"kubernetes-{VERSION}"
PAUSE = CACHE / "pause"
_PAUSE = b"""
#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
"""


class CannotBuild(Exception):
    """A prerequisite of the build is missing."""


def build(ready: Path | None = None) -> None:
    """Build the programs that are not cached, or unpack an xz-compressed ``ready`` one.

    Raises CannotBuild.
    """
    CACHE.mkdir(parents=True, exist_ok=True)
    if ready is not None and ready.exists() and not PROGRAM.exists():
        staging = CACHE / "kubernetes.new"
        with lzma.open(ready) as packed, open(staging, "wb") as out:
            shutil.copyfileobj(packed, out, 1 << 20)
        staging.chmod(0o755)
        staging.rename(PROGRAM)
    if not PROGRAM.exists():
        _build_program()
    if not PAUSE.exists():
        if shutil.which("gcc") is None:
            raise CannotBuild("gcc is not installed (Debian's packages gcc and libc6-dev)")
        staging = CACHE / "pause.new"
        argv = ["gcc", "-x", "c", "-Os", "-static", "-s", "-o", str(staging), "-"]
        subprocess.run(argv, input=_PAUSE, check=True)
        staging.rename(PAUSE)


def _build_program() -> None:
    if shutil.which("go") is None:
        raise CannotBuild("Go is not installed: Kubernetes is built from its modules")
    print(
        f"building Kubernetes {VERSION} from its Go modules: once, about ten minutes on two cores, 4 GB of"
        f" downloads and built packages in Go's own caches, 140 MB in {CACHE}",
        file=sys.stderr,
    )
    began, staging = time.monotonic(), CACHE / "kubernetes.new"
    version = "k8s.io/component-base/version"
    number = VERSION.removeprefix("v").split(".")
    stamps = {"gitVersion": VERSION, "gitMajor": number[0], "gitMinor": number[1], "gitTreeState": "clean"}
    flags = " ".join(["-s -w", *(f"-X {version}.{key}={value}" for key, value in stamps.items())])
    argv = ["go", "build", "-trimpath", "-tags=grpcnotrace", f"-ldflags={flags}", "-o", str(staging), "."]
    if subprocess.run(argv, cwd=SOURCES, env={**os.environ, "CGO_ENABLED": "0"}, check=False).returncode:
        raise CannotBuild("Kubernetes could not be built: see above")
    staging.rename(PROGRAM)
    print(f"built in {time.monotonic() - began:.0f} s", file=sys.stderr)
