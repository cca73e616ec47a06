"""Builds a container image of the devnet from the local Python, without a registry or Dockerfile.

``python -m runner.devnet.image | docker load`` creates the image ``localhost/seatrial:1``. containerd
(``ctr images import -``), Podman and kind accept the same archive. The image contains the interpreter, the
standard library and the devnet package, so it can run a node (``runner.devnet.hosted``) or a Python script.
"""

from __future__ import annotations

import argparse
import hashlib
import io
import json
import os
import platform
import re
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any

NAME = "localhost/seatrial:1"
CODE = "/opt/seatrial"
PYTHON = "/usr/bin/python3"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
LEFT_OUT = {"site-packages", "test", "tests", "idlelib", "tkinter", "turtledemo", "ensurepip", "lib2to3"}
FILES = {
    "/etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
    "/etc/group": "root:x:0:\n",
    "/etc/nsswitch.conf": "hosts: files dns\n",
}
FOLDERS = {"/tmp": 0o1777, "/var/tmp": 0o1777, "/root": 0o755, "/run": 0o755, "/proc": 0o755, "/sys": 0o755}
_LIBRARY = re.compile(r"(/\S+) \(0x")


def library() -> Iterator[Path]:
    """Yield this Python's standard library files, including the bytecode for this interpreter version.

    The folders in ``LEFT_OUT``, such as tests, and the build configuration (``config-*``) are skipped.
    """
    bytecode_suffix = f".{sys.implementation.cache_tag}.pyc"
    # The interpreter is copied to its real path, and looks for its library from there.
    for root in dict.fromkeys(Path(sysconfig.get_path(part)).resolve() for part in ("stdlib", "platstdlib")):
        for path in sorted(root.rglob("*")):
            relative_parts = path.relative_to(root).parts
            is_needed = LEFT_OUT.isdisjoint(relative_parts) and not relative_parts[0].startswith("config-")
            is_other_bytecode = path.suffix == ".pyc" and not path.name.endswith(bytecode_suffix)
            if is_needed and path.is_file() and not is_other_bytecode:
                yield path


def linked(programs: Sequence[Path]) -> set[Path]:
    """Return the shared libraries and dynamic loader that ``ldd`` lists for these binaries."""
    output = subprocess.run(["ldd", *map(str, programs)], capture_output=True, text=True, check=False).stdout
    return {Path(os.path.normpath(library)) for library in _LIBRARY.findall(output)}


def contents() -> dict[str, Path]:
    """Return the files to copy from this host: path in the image → local path."""
    interpreter = Path(getattr(sys, "_base_executable", sys.executable)).resolve()
    files = [interpreter, *library()]
    shared_libraries = linked([path for path in files if path == interpreter or ".so" in path.suffixes])
    cache = Path("/etc/ld.so.cache")  # locates libraries outside the default directories
    repository = Path(__file__).resolve().parents[2]
    source_files = [
        repository / "runner" / "__init__.py",
        *sorted((repository / "runner" / "devnet").rglob("*.py")),
    ]
    files += sorted(shared_libraries)
    if cache.exists():
        files.append(cache)
    runtime = {str(path): path for path in files}
    devnet_code = {f"{CODE}/{path.relative_to(repository)}": path for path in source_files}
    return runtime | devnet_code


def write_layer(file: IO[bytes]) -> None:
    """Write the root file system as a tar archive."""
    with tarfile.open(fileobj=file, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for folder, mode in FOLDERS.items():
            _add_member(tar, folder, type=tarfile.DIRTYPE, mode=mode)
        interpreter = str(Path(getattr(sys, "_base_executable", sys.executable)).resolve())
        if interpreter != PYTHON:
            _add_member(tar, PYTHON, type=tarfile.SYMTYPE, linkname=interpreter, mode=0o777)
        for archive_path, text in FILES.items():
            _add_member(tar, archive_path, text.encode())
        for archive_path, source in contents().items():
            is_executable = source.stat().st_mode & 0o100
            mode = 0o755 if is_executable else 0o644
            # Keep the mtime: a .pyc file is valid only if its source's mtime matches.
            _add_member(tar, archive_path, source.read_bytes(), mode=mode, mtime=int(source.stat().st_mtime))


def _add_member(tar: tarfile.TarFile, archive_path: str, data: bytes = b"", **fields: Any) -> None:
    """Add an entry to an archive; ``fields`` override attributes of its ``TarInfo``, such as ``mode``."""
    member = tarfile.TarInfo(archive_path.lstrip("/"))
    member.size, member.mode = len(data), 0o644
    for name, value in fields.items():
        setattr(member, name, value)
    tar.addfile(member, io.BytesIO(data))


def write_image(
    out: IO[bytes],
    name: str = NAME,
    *,
    fill: Callable[[IO[bytes]], None] = write_layer,
    command: Sequence[str] = ("python3",),
) -> None:
    """Write a single-layer image archive that ``docker load`` and containerd accept."""
    with tempfile.TemporaryFile() as layer:
        fill(layer)
        size = layer.tell()
        layer.seek(0)
        digest = hashlib.file_digest(layer, "sha256").hexdigest()
        layer.seek(0)
        config = json.dumps(_image_config(digest, command)).encode()
        config_name = f"{hashlib.sha256(config).hexdigest()}.json"
        manifest = [{"Config": config_name, "RepoTags": [name], "Layers": [f"{digest}/layer.tar"]}]
        with tarfile.open(fileobj=out, mode="w|", format=tarfile.GNU_FORMAT) as tar:
            _add_member(tar, config_name, config)
            _add_member(tar, "manifest.json", json.dumps(manifest).encode())
            member = tarfile.TarInfo(f"{digest}/layer.tar")
            member.size = size
            tar.addfile(member, layer)


def _image_config(digest: str, command: Sequence[str]) -> Mapping[str, Any]:
    machine = platform.machine()
    return {
        "architecture": ARCHITECTURES.get(machine, machine),
        "os": "linux",
        "config": {
            "Env": ["PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", f"PYTHONPATH={CODE}"],
            "Cmd": list(command),
            "WorkingDir": "/",
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }


def main(argv: Sequence[str] | None = None) -> int:
    """Write the image to the standard output."""
    parser = argparse.ArgumentParser(prog="python -m runner.devnet.image", description=__doc__)
    parser.add_argument("--name", default=NAME, help=f"image name and tag (default: {NAME})")
    options = parser.parse_args(argv)
    if sys.stdout.isatty():
        parser.error("cannot write an image archive to a terminal: pipe the output to 'docker load'")
    write_image(sys.stdout.buffer, options.name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
