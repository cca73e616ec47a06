"""A node whose exit code tells which signals it got, and the ways in which platforms run it."""

from __future__ import annotations

import hashlib
import io
import json
import platform
import shutil
import tarfile
from collections.abc import Mapping
from pathlib import Path

from runner.devnet.image import ARCHITECTURES, linked

BASE, TERM, INT, HOOK, KILLED = 64, 1, 4, 16, 137
SCRIPT = f"""code={BASE}
trap 'code=$((code + {TERM})); [ -e "$1.hook" ] && code=$((code + {HOOK}))' TERM
trap 'code=$((code + {INT}))' INT
: > "$1.ready"; echo ready
while [ $code = {BASE} ]; do sleep 0.2; done
sleep 0.4; echo stopping
echo $code >> "$1.codes"; exit $code
"""
IMAGES = {"localhost/counter:term": "", "localhost/counter:int": "SIGINT"}
"""Name → STOPSIGNAL."""
IN_CONTAINERS = {
    "plain": BASE + TERM,
    "shell": KILLED,
    "init": BASE + TERM,
    "hook": BASE + TERM + HOOK,
    "sigint": BASE + INT,
}
"""Variant → its exit code when a container runtime stops it."""
TIMEOUT_S = 8


def install(folder: Path) -> None:
    """Write the node. Its interpreter is a shell under another name, so that it counts as a program."""
    shutil.copy("/bin/sh", folder / "counter")
    (folder / "script").write_text(SCRIPT)


def command(variant: str, folder: Path = Path("/bin")) -> list[str]:
    node = [str(folder / name) for name in ("counter", "script", variant)]
    return {"shell": ["sh", "-c", " ".join(node) + "; true"], "init": ["tini", "-s", "--", *node]}.get(
        variant, node
    )


def hook(folder: Path = Path("/bin")) -> list[str]:
    return ["sh", "-c", f"sleep 1; : > {folder}/hook.hook"]


def image(variant: str) -> str:
    return list(IMAGES)[variant == "sigint"]


def archive() -> bytes:
    """Return an archive of ``IMAGES``."""
    programs = {f"/bin/{name}": Path(shutil.which(name) or name) for name in ("sh", "sleep", "tini")}
    paths = {**programs, "/bin/counter": programs["/bin/sh"]}
    paths |= {str(path): path for path in sorted(linked([*programs.values()]))}
    layer = _tar({name: path.read_bytes() for name, path in paths.items()} | {"/bin/script": SCRIPT.encode()})
    files, manifest = {"layer.tar": layer}, []
    for name, stop_signal in IMAGES.items():
        config = {
            "architecture": ARCHITECTURES[platform.machine()],
            "os": "linux",
            "config": {"Env": ["PATH=/bin"], "StopSignal": stop_signal},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        }
        files[f"config{stop_signal}.json"] = json.dumps(config).encode()
        manifest.append({"Config": f"config{stop_signal}.json", "RepoTags": [name], "Layers": ["layer.tar"]})
    return _tar(files | {"manifest.json": json.dumps(manifest).encode()})


def _tar(files: Mapping[str, bytes]) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for path, content in files.items():
            member = tarfile.TarInfo(path.lstrip("/"))
            member.size, member.mode = len(content), 0o755
            tar.addfile(member, io.BytesIO(content))
    return out.getvalue()
