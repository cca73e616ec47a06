"""The files that each stage of ``.ci/full`` depends on. This module needs only Python and Git.

``python -m tests.ci.dependencies STAGE...`` prints ``STAGE.HASH`` for each, with a hash of those files.
"""

import hashlib
import os
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

from tests.ci.stages import full_stage_of

ON_EVERYTHING = ("run", "newest-python")
_SEPARATE = re.compile(r"tests/(.*/)?test_\w+\.py|tests/bench/.*|.*\.md|\.ci/durations\.json")
"""Tests, benchmarks and documents count only for the stages that use them."""
_EXAMPLES = "avalanche cometbft cosmos etcd ethereum geth known-bugs libp2p litecoin nats redis spacemesh"
_KUBERNETES = r"driver\W+kubernetes|networks\.\S*kubernetes|tests.cluster|mark\.cluster"
FEATURES = {
    "runner/networks/kubernetes/": _KUBERNETES,
    "runner/networks/deploy/kubernetes/": _KUBERNETES,
    "runner/campaigns/cluster/": _KUBERNETES,
    "runner/campaigns/explore/": "explore|--budget|budget=",
    "runner/campaigns/budget/": "--budget|budget=",
    "runner/campaigns/sweeps/": "sweep|summary",
    "runner/campaigns/watch/": r'"watch"|\.watch\b',
    "runner/campaigns/gate/": "gate",
    "runner/chaos_mesh/": "chaos.mesh",
    "runner/exporters/": "--export|export=|exporters",
    "scenarios/standard/": "gate|standard",
    **{f"scenarios/{name}/": name.replace("-", ".") for name in _EXAMPLES.split()},
}
"""Folder → how tests mention it. It counts only for their stages. Any other file counts for all."""
_MENTION = re.compile(r"\btest_\w+|\btests\.bench\b|[\w-]*\.md\b")
_DOCSTRING = re.compile(r'(?:\A|:\n +)""".*?"""', re.DOTALL)
_FULL_MARKER = re.compile(r"mark\.(full|sampled|system)\b|\bci\.marks\b")


def project_files() -> list[str]:
    listing = subprocess.check_output(["git", "ls-files", "-zco", "--exclude-standard"], text=True)
    return sorted({name for name in listing.split("\0") if Path(name).is_file()})


@cache
def _read(name: str) -> bytes:
    return Path(name).read_bytes()


def _is_own(name: str, stage: str) -> bool:
    if name.endswith(".md") or not name.startswith("tests/") or full_stage_of(name) != stage:
        return False
    return stage != "other" or bool(_FULL_MARKER.search(_read(name).decode()))


def _labels(name: str) -> set[str]:
    """Return the words with which code can refer to a file. A bare ``.md`` ends a glob or a template."""
    path = Path(name)
    if path.suffix == ".md":
        return {path.name, ".md"}
    return {path.stem, "tests.bench"} if name.startswith("tests/bench/") else {path.stem}


@cache
def _mentions(name: str) -> frozenset[str]:
    # tests/ci names many tests, but only to select them.
    if not (name.startswith("tests/") and name.endswith(".py")) or name.startswith("tests/ci/"):
        return frozenset()
    return frozenset(_MENTION.findall(_DOCSTRING.sub("", _read(name).decode())))


def _unused_features(stage: str, tests: set[str], files: list[str]) -> tuple[str, ...]:
    """Return the features that neither a stage's tests mention, nor the fixtures beside its own tests."""
    folders = {str(Path(name).parent) for name in tests if _is_own(name, stage)} - {"tests"}
    beside = (name for name in files if str(Path(name).parent) in folders and not _SEPARATE.fullmatch(name))
    texts = (
        f"{name} {_DOCSTRING.sub('', _read(name).decode(errors='replace'))}" for name in (*tests, *beside)
    )
    text = " ".join(texts).lower()
    return tuple(folder for folder, words in FEATURES.items() if not re.search(words, text))


def dependencies(stage: str, files: list[str]) -> set[str]:
    if stage in ON_EVERYTHING:
        return set(files)
    others = {name: _labels(name) for name in files if _SEPARATE.fullmatch(name) and not _is_own(name, stage)}
    used = added = set(files) - others.keys()
    while added:
        mentioned = set().union(*map(_mentions, added))
        added = {name for name, labels in others.items() if labels & mentioned} - used
        used = used | added
    tests = {name for name in used if name.startswith("tests/") and _SEPARATE.fullmatch(name)}
    unused = _unused_features(stage, tests, files)
    return {name for name in used if not name.startswith(unused)}


def fingerprint(stage: str, files: list[str]) -> str:
    digest = hashlib.sha256()
    for name in sorted(dependencies(stage, files)):
        digest.update(f"{name} {os.access(name, os.X_OK)} {len(_read(name))}\n".encode() + _read(name))
    return digest.hexdigest()[:16]


if __name__ == "__main__":
    names = project_files()
    for one in sys.argv[1:]:
        print(f"{one}.{fingerprint(one, names)}")
