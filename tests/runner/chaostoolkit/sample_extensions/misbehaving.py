"""A Chaos Toolkit extension whose activities misbehave."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import requests


def answer(value=None):
    return value


def fail(text):
    raise ValueError(text)


def ask(url):
    """Send an HTTP request, as most extensions do."""
    requests.get(url, timeout=5)


def end(code):
    os._exit(code)


def leave(code):
    sys.exit(code)


def show(text):
    """Print through every output channel."""
    print(text)
    os.write(1, f"{text}\n".encode())
    os.write(2, f"{text}\n".encode())
    subprocess.run(["echo", text], check=True)


def flood():
    """Print endlessly, and leave a child process that continues."""
    subprocess.Popen(["yes", "on and on"])


def rows(count):
    return ["x" * 10] * count


def odd():
    """Return a value that JSON cannot represent."""
    return {("a", 1): {1, 2}, "path": Path("/x")}


def circle():
    found = []
    found.append(found)
    return found


def told(configuration=None, secrets=None):
    return {"configuration": configuration, "secrets": secrets}


def cling(note):
    """Refuse to exit, with a child in its own session and an orphan."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    born = [subprocess.Popen(["sleep", "300"], start_new_session=True).pid]
    born.append(int(subprocess.check_output(["sh", "-c", "sleep 300 >/dev/null & echo $!"])))
    Path(note).write_text(" ".join(map(str, [os.getpid(), *born])))
    while True:
        time.sleep(1)


def leave_behind():
    return subprocess.Popen(["sleep", "300"]).pid


def kill_guard(note):
    """Kill the process that is to end this one."""
    Path(note).write_text(f"{os.getpid()} {subprocess.Popen(['sleep', '300'], start_new_session=True).pid}")
    os.kill(os.getppid(), signal.SIGKILL)
    time.sleep(300)


def wait(seconds):
    time.sleep(seconds)


def slowly(value):
    time.sleep(0.3)
    return value


def broken_judge(value=None):
    raise RuntimeError("no judge")


def twice():
    """Come back in two processes, the new one first."""
    if os.fork():
        os.wait()
        return "first"
    return "second"


def kill_program():
    """Kill the parent of the process that is to end this one."""
    stat = Path(f"/proc/{os.getppid()}/stat").read_text()
    os.kill(int(stat.rpartition(")")[2].split()[1]), signal.SIGKILL)
    time.sleep(300)


def stop_guard():
    """Stop the process that is to end this one."""
    os.kill(os.getppid(), signal.SIGSTOP)


def grow():
    """Allocate memory without limit."""
    taken = []
    while True:
        taken.append(b"x" * 10_000_000)
        time.sleep(0.01)
