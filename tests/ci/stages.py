"""Puts each test into exactly one stage: ``pytest tests --stage NAME``.

``python -m tests.ci.stages`` lists the stages that only ``.ci/full`` runs. It needs only Python.
"""

import re
import zlib
from collections import defaultdict
from pathlib import Path

from tests.ci.shipped import matcher

LONG_FOLDERS = frozenset(
    ["agent", "browser", "chaos", "cluster", "conformance", "docker", "emulated", "networks", "system", "uml"]
)
"""Folders whose tests start real processes, kernels and networks, and wait for them."""
LIVE_MARKERS = frozenset(["cluster", "lab", "live", "root", "system", "thirdparty"])
RUN = ("quick", "offline", "live")
FULL = {
    "agent": ("agent/", "chaos/", "uml/"),
    "kubernetes-chart": ("cluster/test_realistic_chart",),
    "kubernetes-containers": ("cluster/test_container_failures", "cluster/test_stops"),
    "kubernetes-deploy": ("cluster/test_deploy", "cluster/test_helm"),
    "kubernetes": ("cluster/",),
    "conformance": ("conformance/",),
    "docker": ("docker/", "system/test_compose", "system/test_deploy", "system/test_docker"),
    "scenarios": ("system/test_scenarios", "system/test_devnet_bugs", "system/test_examples"),
    "faults": ("system/*fault*.py", "system/*hosts.py", "system/test_lying", "system/test_ssh"),
    "system": ("system/",),
    "known-bugs": ("networks/test_known_bugs",),
    "networks": ("networks/",),
    "benchmarks": ("bench/",),
    "emulators": ("emulated/",),
    "other": ("",),
}
"""Stage → prefixes of test files. The first match counts. Split a stage that approaches 45 minutes."""

_MATCHERS = {stage: matcher(prefixes) for stage, prefixes in FULL.items()}
_LONG_FILE = re.compile(r"^pytestmark = \[?\s*pytest.mark.long\b", re.MULTILINE)


def is_live(markers):
    return not LIVE_MARKERS.isdisjoint(markers)


def is_core(item):
    """``core`` without arguments covers all variants of a test; with arguments, those with these IDs."""
    mark = item.get_closest_marker("core")
    return mark is not None and (not mark.args or item.name.partition("[")[2].removesuffix("]") in mark.args)


def unsampled(items):
    """Return the variants that ``sampled(N)`` leaves to ``.ci/full``.

    A hash of the IDs picks the N others. Those that say "held" come last, because they show no false pass.
    """
    variants = defaultdict(list)
    for item in items:
        if (mark := item.get_closest_marker("sampled")) and not item.get_closest_marker("full"):
            variants[item.nodeid.partition("[")[0], *mark.args].append(item)
    return [
        item
        for (_, count), own in variants.items()
        for item in sorted(own, key=lambda one: ("held" in one.name, zlib.crc32(one.name.encode())))[count:]
    ]


def may_have(stage, path):
    """Return whether a file, such as ``tests/test_a.py``, can have tests of a stage. It is not imported."""
    if stage in FULL:
        return full_stage_of(path) == stage
    text = (Path(__file__).parents[2] / path).read_text()
    in_long_folder = Path(path).parts[1] in LONG_FOLDERS
    if stage == "quick":
        return not (in_long_folder and "mark.quick" not in text) and not _LONG_FILE.search(text)
    markers = LIVE_MARKERS if stage == "live" else ["long"]
    return in_long_folder or any(f"mark.{name}" in text for name in markers)


def full_stage_of(path):
    return next(stage for stage, prefixes in _MATCHERS.items() if prefixes.match(path))


def stage_of(item):
    markers = {mark.name for mark in item.iter_markers()}
    if "long" not in markers:
        return "quick"
    if "full" in markers:
        return full_stage_of(item.nodeid.partition("::")[0])
    return "live" if is_live(markers) else "offline"


if __name__ == "__main__":
    print(*FULL)
