"""Image archives that are loaded on every cluster node, since there is no registry."""

from __future__ import annotations

import hashlib
import sys
import tarfile
from pathlib import Path
from typing import IO

from runner.devnet import image
from tests.cluster import build
from tests.cluster.node_config import SANDBOX

NODE = image.NAME
"""The built-in network's, good for anything that needs a Python."""


def _add_pause(layer: IO[bytes]) -> None:
    with tarfile.open(fileobj=layer, mode="w") as tar:
        tar.add(build.PAUSE, "pause")


def write_pause(out: Path) -> None:
    """Write the pause image, which holds the namespaces of each pod."""
    with open(out, "wb") as file:
        image.write_image(file, SANDBOX, fill=_add_pause, command=["/pause"])


def write_node(out: Path) -> None:
    """The image ``NODE``, of this checkout."""
    with open(out, "wb") as file:
        image.write_image(file)


def version() -> str:
    """Differs for checkouts whose images differ."""
    code = Path(image.__file__).parent
    files = b"".join(path.read_bytes() for path in sorted(code.rglob("*.py")))
    return hashlib.sha256(sys.version.encode() + files).hexdigest()
