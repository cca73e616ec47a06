"""Puts each test into exactly one stage: ``pytest tests --stage NAME``.

``python -m tests.ci.stages`` lists the stages that only ``.ci/full`` runs. It needs only Python.
"""

from tests.ci.shipped import matcher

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


def is_live(markers):
    return not LIVE_MARKERS.isdisjoint(markers)


def is_core(item):
    """``core`` without arguments covers all variants of a test; with arguments, those with these IDs."""
    mark = item.get_closest_marker("core")
    return mark is not None and (not mark.args or item.name.partition("[")[2].removesuffix("]") in mark.args)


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
