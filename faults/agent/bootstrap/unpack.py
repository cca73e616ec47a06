"""Bootstrap that installs the agent in a container by extracting an archive from stdin.

This file is passed to the container's Python as source text, and prints a one-line error if that Python is
too old. Arguments: the target folder and the archive length in bytes. The length is needed because some
container transports cannot close stdin.
"""

from __future__ import annotations

import io
import os
import shutil
import sys
import tarfile

OLDEST = (3, 9)
"""The agent's minimum Python version. This file also runs on 3.8."""


def unpack(folder: str, length: int) -> None:
    """Extract the archive atomically. An existing folder of that name has the same code and is kept."""
    data = sys.stdin.buffer.read(length)
    if len(data) < length:
        sys.exit(f"seatrial: only {len(data)} of {length} bytes of the agent arrived")
    staging_folder = f"{folder}.{os.getpid()}"
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:gz") as archive:
        if hasattr(tarfile, "data_filter"):  # newer Pythons warn on stderr if no filter is set
            archive.extraction_filter = tarfile.data_filter
        archive.extractall(staging_folder)
    try:
        os.rename(staging_folder, folder)
    except OSError:
        if not os.path.isdir(folder):
            raise
        shutil.rmtree(staging_folder)


if __name__ == "__main__":
    if sys.version_info < OLDEST:
        sys.exit(
            f"seatrial: the agent needs Python {'.'.join(map(str, OLDEST))} or newer, and this container has"
            f" {sys.version.split()[0]}: use another image"
        )
    unpack(sys.argv[1], int(sys.argv[2]))
