"""Runs and administers one etcd member, as an operator would.

admin.py supervise DATA ADDRESS CLUSTER etcd ARGUMENT...
admin.py snapshot|compact|remove|add DATA ADDRESS

etcd exits when it is removed, and can return only with an empty data folder. The supervisor waits until the
member is added again, and then starts it. Any other exit of etcd ends the supervisor. Seatrial sees each
crash of etcd, also during its removal.
"""

import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

CLIENT_PORT = 2379
POLL_S = 0.3
FAILURES = (OSError, http.client.HTTPException, ValueError, LookupError)


def post(address: str, path: str, body: object, timeout_s: float = 2.0) -> bytes:
    """Return the body of a response of the gRPC gateway. Raises one of FAILURES."""
    with contextlib.closing(http.client.HTTPConnection(address, CLIENT_PORT, timeout=timeout_s)) as server:
        server.request("POST", f"/v3/{path}", json.dumps(body))
        response = server.getresponse()
        text = response.read()
    if response.status != 200:
        raise ValueError(f"{address}: {path}: {text[:200].decode(errors='replace')}")
    return text


def call(address: str, path: str, body: object, timeout_s: float = 2.0) -> Any:
    """Return a parsed response."""
    return json.loads(post(address, path, body, timeout_s))


def catch_up(address: str) -> int:
    """Return the revision of a linearizable read, which needs a quorum and an up-to-date member."""
    return int(call(address, "kv/range", {"key": base64.b64encode(b"health").decode()})["header"]["revision"])


def until_success(attempt: Callable[[], Any]) -> Any:
    """Repeat an attempt until it returns a true value. The step's timeout ends the process."""
    while True:
        try:
            if result := attempt():
                return result
        except FAILURES as error:
            print(error, file=sys.stderr, flush=True)
        time.sleep(POLL_S)


class Member:
    """A member's files. ``leaving``, ``removed`` and ``joining`` mark its state, and hold its former ID."""

    def __init__(self, data: str, address: str) -> None:
        self.data, self.address, self.url = Path(data), address, f"http://{address}:2380"
        self.leaving, self.removed, self.joining = (self.data / n for n in ("leaving", "removed", "joining"))
        self.cluster = self.data / "cluster"

    def save(self, file: Path, text: str) -> None:
        """Write a file so that it survives a power loss."""
        with (self.data / "new").open("w") as stream:
            stream.write(text)
            stream.flush()
            os.fsync(stream.fileno())
        self.move(self.data / "new", file)

    def move(self, source: Path, target: Path) -> None:
        """Rename a file so that the new name survives a power loss."""
        source.replace(target)
        folder = os.open(self.data, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def names(self) -> dict[str, str]:
        """Return the name of each peer URL."""
        return {url: name for name, url in (one.split("=") for one in self.cluster.read_text().split(","))}

    def member_list(self) -> tuple[str, dict[str, str]]:
        """Return the address of another member that has a quorum, and the ID of each member's peer URL."""
        for url in self.names().keys() - {self.url}:
            peer = url.removeprefix("http://").rpartition(":")[0]
            with contextlib.suppress(*FAILURES):
                catch_up(peer)  # etcd 3.4 lists the members from its local state
                members = call(peer, "cluster/member/list", {})["members"]
                return peer, {one["peerURLs"][0]: one["ID"] for one in members}
        raise OSError("no other member with a quorum is reachable")

    def former_id(self) -> str | None:
        """Return the ID that is being removed, or None."""
        for file in (self.leaving, self.removed):
            with contextlib.suppress(FileNotFoundError):
                return file.read_text()
        return None

    def remove(self) -> bool:
        """Take a step towards the removal, and return whether it is complete."""
        peer, members = self.member_list()
        if self.url not in members:
            return True
        if self.former_id() is None:
            self.save(self.leaving, members[self.url])
        call(peer, "cluster/member/remove", {"ID": members[self.url]})
        return False

    def add(self) -> bool:
        """Take a step towards the return, and return whether the member serves again."""
        former = self.former_id()
        if former is None:
            return catch_up(self.address) > 0
        peer, members = self.member_list()
        if members.get(self.url) == former:  # finish the removal, or a delayed one could still take effect
            call(peer, "cluster/member/remove", {"ID": former})
        elif self.url not in members:
            call(peer, "cluster/member/add", {"peerURLs": [self.url]})
        return False

    def initial_cluster(self) -> str:
        """Return ``--initial-cluster`` once the member has been added again."""
        members, names = self.member_list()[1], self.names()
        is_added = members.get(self.url) not in (None, self.former_id())
        return ",".join(f"{names[url]}={url}" for url in members) if is_added else ""

    def supervise(self, cluster: str, command: Sequence[str]) -> int:
        """Run etcd until it exits for another reason than its removal, and return its exit code."""
        self.save(self.cluster, cluster)
        log = self.data / "member" / "wal"
        while True:
            if self.leaving.exists():
                self.move(self.leaving, self.removed)
            if self.removed.exists() or (self.joining.exists() and not log.exists()):
                shutil.rmtree(self.data / "member", ignore_errors=True)
                with socket.create_server(("", CLIENT_PORT)):  # for the readiness check
                    cluster = until_success(self.initial_cluster)
                with contextlib.suppress(FileNotFoundError):
                    self.move(self.removed, self.joining)
            state = "existing" if self.joining.exists() else "new"
            code = run([*command, "--initial-cluster", cluster, "--initial-cluster-state", state])
            is_failed_join = code == 1 and state == "existing" and not log.exists()
            if not (is_failed_join or self.leaving.exists()):
                return code


def run(command: Sequence[str]) -> int:
    """Run etcd. A signal that ends it also ends this process."""
    with subprocess.Popen(command) as etcd:
        signal.signal(signal.SIGTERM, lambda *_: etcd.terminate())
        code = etcd.wait()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    if code < 0:
        os.kill(os.getpid(), -code)
    return code


def main(action: str, data: str, address: str, *rest: str) -> int | str:
    """Run one action, and return the exit code."""
    member = Member(data, address)
    if action == "supervise":
        return member.supervise(rest[0], rest[1:])
    if action == "snapshot":
        last = post(address, "maintenance/snapshot", {}, 20).splitlines()[-1]
        return 0 if "result" in json.loads(last) else last.decode()
    if action == "compact":
        call(address, "kv/compaction", {"revision": catch_up(address), "physical": True}, 20)
    else:
        until_success({"remove": member.remove, "add": member.add}[action])
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(*sys.argv[1:]))
    except FAILURES as failure:
        sys.exit(str(failure))
