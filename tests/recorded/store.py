"""Saves and judges recorded runs. Each test module has one archive, with a folder for each run."""

import fcntl
import io
import json
import sys
import tarfile
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

import yaml

HERE = Path(__file__).parent
OUTCOMES = HERE / "outcomes.yaml"
FILES = ("journal.jsonl", "scenario.yaml")


def outcome(verdict):
    """Reduce a verdict to its result and the names of everything that did not pass."""
    expectations, faults = verdict["expectations"], verdict["faults"]
    failures = {
        "violated": [one["name"] for one in expectations if one["verdict"] == "violated"],
        "unknown": [one["name"] for one in expectations if one["verdict"] == "unknown"],
        "unverified": [one["name"] for one in faults if not one["effective"]],
        "unhealed": [one["name"] for one in faults if one["healed"] is False],
        "gaps": list(verdict.get("gaps", ())),
    }
    return {"verdict": verdict["verdict"], **{kind: names for kind, names in failures.items() if names}}


def outcomes():
    return yaml.load(OUTCOMES.read_text(), yaml.CSafeLoader) or {}


def judged(files):
    """Return today's verdict. Raises ValueError if the files are damaged or need more, such as a plug-in."""
    from runner.judge.judge import judge
    from runner.records.journal import JournalError
    from runner.scenario import load

    loaded = load(files["scenario.yaml"].decode(), file="scenario.yaml")
    if loaded.scenario is None:
        raise ValueError(loaded.problems[0])
    *lines, _unfinished = files["journal.jsonl"].split(b"\n")
    try:
        return judge(loaded.scenario, map(json.loads, lines)).to_json()
    except JournalError as error:
        raise ValueError(error) from error


def files_of(key, number):
    return {name: _cached_read(_archive(key))[f"{_folder(key)}/{number}/{name}"] for name in FILES}


def record_test(test, folder):
    """Record the runs of a live test that did not hold. A false pass of the judge would change them."""
    runs = []
    for file in sorted(folder.rglob("verdict.json")):
        with suppress(FileNotFoundError, ValueError):  # some tests damage their runs, or use plug-ins
            accepted, files = outcome(json.loads(file.read_text())), portable(file.parent, folder)
            if accepted["verdict"] != "held" and outcome(judged(files)) == accepted:
                runs.append((files, accepted))
    if runs:
        save(test.removeprefix("tests/"), runs)


def portable(run, folder):
    """Read a run's files, without the paths of this machine."""
    places = {folder: "/tmp/test", sys.prefix: "/usr", sys.base_prefix: "/usr", HERE.parents[1]: "/src"}
    files = {name: (run / name).read_bytes() for name in FILES}
    for place, neutral in (places | {Path.home() / ".cache": "/var/cache"}).items():
        files = {name: data.replace(str(place).encode(), neutral.encode()) for name, data in files.items()}
    return files


def save(key, runs):
    """Replace the recordings of ``MODULE::NAME`` by these pairs of files and outcome."""
    prefix = f"{_folder(key)}/"
    with OUTCOMES.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # pytest's workers record at the same time
        members = {name: data for name, data in _read(_archive(key)).items() if not name.startswith(prefix)}
        for number, (files, _) in enumerate(runs):
            members |= {f"{prefix}{number}/{name}": data for name, data in files.items()}
        with tarfile.open(_archive(key), "w:xz") as tar:
            for name, data in sorted(members.items()):
                member = tarfile.TarInfo(name)
                member.size = len(data)
                tar.addfile(member, io.BytesIO(data))
        listed = outcomes() | {key: [one for _, one in runs]}
        style = {"default_flow_style": True, "sort_keys": False, "width": sys.maxsize}
        rows = (f"{json.dumps(name)}:\n  {yaml.safe_dump(listed[name], **style)}" for name in sorted(listed))
        OUTCOMES.write_text("".join(rows))


def _archive(key):
    module = key.partition("::")[0].removesuffix(".py")
    return HERE / f"{module.replace('/test_', '/').replace('/', '-')}.tar.xz"


def _folder(key):
    return key.partition("::")[2].replace("/", "-")


def _read(archive):
    if not archive.exists():
        return {}
    with tarfile.open(archive) as tar:
        return {member.name: tar.extractfile(member).read() for member in tar}


_cached_read = lru_cache(maxsize=1)(_read)
