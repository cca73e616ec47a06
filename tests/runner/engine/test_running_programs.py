"""Real processes behind start scripts: what they are seen to run, and whether two versions are the same."""

import hashlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.agent.kernel import members
from faults.agent.node_state import Program
from faults.agent.processes.invocations import describe_nodes
from runner.engine.programs.code_files import changed_on_disk
from runner.engine.programs.inventory import Inventory
from runner.engine.programs.launch import Place
from runner.networks.description import Group, Version
from runner.records.running_programs import replacements

pytestmark = pytest.mark.live

PYTHON = f"{os.path.realpath(sys.executable)} -BS"
SERVER = "import signal, socket, lib\nserver = socket.create_server(('127.0.0.1', 0))\nsignal.pause()\n"
GROUP = Group("nodes", ("n1",), run=("sh", "start.sh"), version="v1", versions={"v2": Version()})


class Project:
    """Two releases of one server behind ``start.sh VERSION``."""

    def __init__(self, folder):
        self.folder, self.data = folder, folder / "run" / "data" / "n1"
        self.data.mkdir(parents=True)
        self.inventory = self.new_inventory()
        for version in ("v1", "v2"):
            self.write({f"{version}/node.py": SERVER, f"{version}/lib.py": "", f"{version}.toml": "a = 1"})

    def new_inventory(self):
        return Inventory(lambda node: Place(str(self.folder), str(self.folder / "run"), str(self.data)))

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def run(self, script, version, meanwhile=None):
        self.write({"start.sh": script})
        declared = Program(["sh", "start.sh", version], {"PATH": os.environ["PATH"], "data": str(self.data)})
        process = subprocess.Popen(
            declared.run, cwd=self.folder, env=declared.env, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
        )  # fmt: skip
        spec = SimpleNamespace(cwd=str(self.folder), versions={}, program=lambda version: declared)
        node = SimpleNamespace(name="n1", version=version, pid=process.pid, spec=spec)
        try:
            while not (found := inspect(node)).get("listens"):
                assert process.poll() is None
                time.sleep(0.01)
            self.inventory.add("n1", GROUP, inspect(node), has_started=True)
            if meanwhile:
                meanwhile()
                self.inventory.add("n1", GROUP, found, has_started=True)
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def is_same(self, script):
        self.run(script, "v1")
        self.run(script, "v2")
        return self.inventory.is_same["n1"]

    def trial(self, script):
        self.inventory = self.new_inventory()
        self.run(script, "v2")
        return sorted(self.inventory.programs)


def inspect(node):
    own = []
    for member in members.all_processes(members.ExcludedProcesses()).values():
        if member.pid == node.pid or member.parent == node.pid:
            own.append(member)
    work = describe_nodes([node], {"n1": own}, details=True)
    while True:
        try:
            next(work)
        except StopIteration as end:
            return end.value["nodes"].get("n1", {})


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path.resolve())


EXEC = f"exec {PYTHON} $1/node.py"
COPIED_CONFIG = f"cp $1.toml $data/app.toml; {EXEC} --home $data"
LAUNCHER = "import subprocess, sys\nsubprocess.run([sys.executable, '-BS', sys.argv[1] + '/node.py'])"


@pytest.mark.parametrize(
    ("script", "files", "is_same"),
    [
        (EXEC, {}, True),
        (f"{PYTHON} $1/node.py; exit", {}, True),
        (f"exec {PYTHON} launch.py $1", {"launch.py": LAUNCHER}, True),
        (f"cd $1; exec {PYTHON} node.py", {}, True),
        (f"PYTHONPATH=./$1 exec {PYTHON} -m node", {}, True),
        (f"{EXEC} --config=$1.toml", {}, True),
        (COPIED_CONFIG, {}, True),
        (f"cp $1.toml $data/mode; echo $$ > $data/pid; echo $1 >> $data/starts; {EXEC}", {}, True),
        (EXEC, {"v2/README": "new"}, True),
        (EXEC, {"v2/node.py": SERVER + "#"}, False),
        (EXEC, {"v2/lib.py": "#"}, False),
        (EXEC, {"v2/config.json": "{}"}, False),
        (f"PYTHONPATH=./$1 exec {PYTHON} -m node", {"v2/lib.py": "#"}, False),
        (f"{EXEC} --mode $1", {}, False),
        (f"MODE=$1 {EXEC}", {}, False),
        (f"{EXEC} --config=$1.toml", {"v2.toml": "a = 2"}, False),
        (f"{EXEC} < $1.toml", {"v2.toml": "a = 2"}, False),
        (COPIED_CONFIG, {"v2.toml": "a = 2"}, False),
        (f"cp $1.toml $data/mode; {EXEC}", {"v2.toml": "a = 2"}, False),
        (f"ln -sf $1.toml active; {EXEC}", {"v2.toml": "a = 2"}, False),
        (EXEC, {"v2/plugins/late.py": "#"}, False),
        (f"mkdir $data/$1; {EXEC} $data/$1", {}, False),
        (f"ulimit -n 10${{1#v}}; {EXEC}", {}, False),
    ],
)
def test_versions_are_compared_by_the_content_of_what_runs(project, script, files, is_same):
    project.write(files)
    assert project.is_same(script) is is_same


def test_a_file_that_the_node_writes_is_no_difference(project):
    script = f"{EXEC} $data/state"
    (project.data / "state").write_text("1")
    project.run(script, "v1", meanwhile=lambda: (project.data / "state").write_text("2"))
    (project.data / "state").write_text("3")
    project.run(script, "v2")
    assert project.inventory.is_same == {"n1": True}


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
@pytest.mark.parametrize(("option", "is_same"), [("", True), ("--maxmemory ${1#v}gb", False)])
def test_the_arguments_of_a_server_that_sets_its_process_title_are_compared(project, option, is_same):
    for version in ("v1", "v2"):
        shutil.copy(shutil.which("redis-server"), project.folder / version / "redis-server")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    script = f"exec $1/redis-server --bind 127.0.0.1 --port {port} --dir $data {option}"
    assert project.is_same(script) is is_same


def test_each_version_is_recorded_with_the_script_that_it_ran(project):
    project.write({"v2/node.py": SERVER + "#"})
    project.is_same(EXEC)
    scripts = {
        (one.version, Path(one.name).relative_to(project.folder).as_posix(), one.sha256)
        for one in project.inventory.programs
        if one.role == "main" and one.name.endswith(".py")
    }
    assert scripts == {
        ("v1", "v1/node.py", hashlib.sha256(SERVER.encode()).hexdigest()),
        ("v2", "v2/node.py", hashlib.sha256(f"{SERVER}#".encode()).hexdigest()),
    }


def retarget(project):
    project.write({"v3/node.py": SERVER + "#", "v3/lib.py": ""})
    (project.folder / "current").unlink()
    (project.folder / "current").symlink_to("v3")


@pytest.mark.parametrize(
    ("script", "change", "shows_on_disk"),
    [
        (EXEC, lambda project: project.write({"v2/node.py": SERVER + "#"}), True),
        (EXEC, lambda project: project.write({"v2/lib.py": "#"}), True),
        (f"exec {PYTHON} current/node.py", retarget, True),
        (f"cd current; exec {PYTHON} node.py", retarget, True),
        (f"exec {PYTHON} $(readlink current)/node.py", retarget, False),
        (f"cp current/*.py $data; exec {PYTHON} $data/node.py", retarget, False),
    ],
)
def test_a_replaced_program_differs_from_that_of_an_earlier_trial(project, script, change, shows_on_disk):
    (project.folder / "current").symlink_to("v2")
    first = project.trial(script)
    assert not [*replacements(first, project.trial(script)), *changed_on_disk(first)]
    change(project)
    assert list(replacements(first, project.trial(script)))
    assert bool(list(changed_on_disk(first))) is shows_on_disk


def test_a_program_that_is_replaced_between_two_starts_of_one_trial_is_recorded(project):
    (project.folder / "current").symlink_to("v2")
    script = f"exec {PYTHON} $(readlink current)/node.py"
    project.run(script, "v2")
    project.run(script, "v2")
    assert not project.inventory.replaced
    retarget(project)
    project.run(script, "v2")
    assert project.inventory.replaced


def test_a_start_script_may_install_each_version_at_one_path(project):
    project.write({"v2/node.py": SERVER + "#"})
    assert not project.is_same(f"ln -sfn $1 current; exec {PYTHON} current/node.py")
    assert not [*project.inventory.replaced, *changed_on_disk(sorted(project.inventory.programs))]
