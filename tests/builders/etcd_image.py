"""Container images of this machine's etcd, built without a registry."""

from __future__ import annotations

import io
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import IO

from runner.devnet.image import linked, write_image
from tests.dockerd import Engine

GOOD, FAULTY = "localhost/etcd:good", "localhost/etcd:faulty"
SLOW_ELECTION = "ETCD_ELECTION_TIMEOUT=15000"
"""The defect of the faulty image: followers wait at least 15 s before they replace a lost leader."""


def archive(name: str, *, faulty: bool = False) -> bytes:
    """Return an image archive with ``/usr/local/bin/etcd``, ``sh`` and ``sleep``."""
    programs = {f"/bin/{one}": Path(shutil.which(one) or one) for one in ("etcd", "sh", "sleep")}
    files = {**programs, **{str(one): one for one in sorted(linked(list(programs.values())))}}
    script = f'#!/bin/sh\n{SLOW_ELECTION if faulty else ""} exec /bin/etcd "$@"\n'
    contents = {"/usr/local/bin/etcd": script.encode(), **{k: v.read_bytes() for k, v in files.items()}}

    def fill(layer: IO[bytes]) -> None:
        with tarfile.open(fileobj=layer, mode="w") as tar:
            for path, content in contents.items():
                member = tarfile.TarInfo(path.lstrip("/"))
                member.size, member.mode = len(content), 0o755
                tar.addfile(member, io.BytesIO(content))

    out = io.BytesIO()
    write_image(out, name, fill=fill, command=("etcd",))
    return out.getvalue()


def load_into(engine: Engine) -> None:
    """Load ``GOOD`` and ``FAULTY`` into a Docker engine that lacks them."""
    for name in (GOOD, FAULTY):
        if not engine.docker("images", "--quiet", name):
            content = archive(name, faulty=name == FAULTY)
            subprocess.run(
                ["docker", "-H", engine.host, "load"], input=content, check=True, capture_output=True
            )
