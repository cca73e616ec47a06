"""Listing Seatrial's cgroups while other cgroups are being created and removed."""

import os
from pathlib import Path


def groups(mark: str = "seatrial.") -> list[Path]:
    """Every group whose name begins so. Groups that go meanwhile are passed over."""
    walked = os.walk("/sys/fs/cgroup")
    return sorted(Path(top, name) for top, names, _ in walked for name in names if name.startswith(mark))
