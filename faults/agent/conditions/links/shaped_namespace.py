"""The traffic shaping state of one network namespace: its nftables table and, with netem, qdiscs."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Protocol

from faults.agent.conditions.links.classifier import NetfilterHook, Rules
from faults.agent.conditions.links.impairments import Impairment, Layout
from faults.agent.conditions.links.qdiscs import QdiscTrees, class_of
from faults.agent.discovery.location import in_namespace


class UndoRecorder(Protocol):
    """The part of the undo log (``undo.UndoLog``) that traffic shaping uses."""

    def record_undo(self, what: str, **fields: Any) -> int:
        """Write an undo record before making a change. Raises OSError."""

    def done(self, number: int) -> None:
        """Discard an undo record that is no longer needed."""


class ShapedNamespace:
    """One network namespace; ``namespace`` is its descriptor, which is not kept."""

    def __init__(
        self, namespace: int, spot: NetfilterHook, *, netem: bool, undo: UndoRecorder | None
    ) -> None:
        """Prepare to shape traffic in the namespace, with rules at the netfilter hook ``spot``.

        With ``netem``, qdiscs impair the packets; otherwise the userspace delay engine does. ``undo`` is the
        log in which changes are recorded before they are made, if there is one.
        """
        self.inode = os.fstat(namespace).st_ino
        self.layout = Layout({}, {})
        self.names: list[str] = []
        """The nodes in this namespace."""
        self._hook = spot
        self._undo = undo
        self._links_by_record: dict[int, set[int]] = {}
        """Undo record number → the indexes of the interfaces that it covers."""
        with in_namespace(namespace):
            self.rules = Rules(spot)
            self.trees = QdiscTrees() if netem else None

    @property
    def idle(self) -> bool:
        """Whether the namespace has no traffic classes and no Seatrial qdiscs."""
        return not self.layout.class_numbers and not (self.trees and self.trees.links)

    def note(self, links: Collection[int]) -> None:
        """Write an undo record for the table and these interfaces' root qdiscs. Raises OSError."""
        if self._undo is None:
            return
        # The first record is needed even without interfaces, because it also covers the table.
        unrecorded_links = set(links) - set().union(*self._links_by_record.values())
        if unrecorded_links or not self._links_by_record:
            record_number = self._undo.record_undo(
                "shape",
                netns=self.inode,
                note=self._hook.note,
                family=self._hook.family,
                links=sorted(unrecorded_links),
            )
            self._links_by_record[record_number] = unrecorded_links

    def add_classes(self, wanted: Mapping[int, Mapping[int, Impairment]]) -> Iterator[None]:
        """Create the tc classes that do not exist yet. Raises OSError.

        ``wanted`` maps interface index → class number → impairment. This generator yields between batches of
        work, so that the caller can let other tasks run.
        """
        if self.trees is None:  # without netem there are no qdiscs
            return
        # Interfaces whose qdiscs another program has changed are rebuilt from scratch.
        damaged = self.trees.check()
        if damaged:
            self.trees.remove(damaged)
        try:
            yield from self.trees.add(wanted)
        except OSError as problem:
            # Some kernels refuse (EINVAL) to put a netem that duplicates packets on one interface with any
            # other netem. The conflict may be with classes that are no longer wanted: delete those and retry.
            obsolete = {
                number for link in wanted for number in self.trees.classes(link) if number not in wanted[link]
            }
            if problem.errno != errno.EINVAL or not obsolete:
                raise
            self.trees.drop(obsolete)
            yield from self.trees.add(wanted)

    def commit(self, layout: Layout, classes: Mapping[int, Impairment], now: float) -> None:
        """Install ``layout``, which assigns traffic to numbered classes, in the nftables table.

        ``classes`` has the impairment of each class. An empty layout keeps the table, because removing a
        namespace's last rule would make the kernel drop all packets waiting in NFQUEUE. Raises OSError.
        """
        if not layout.class_numbers and not self.rules.is_installed:
            self.layout = layout
            return
        # With netem (qdisc ``trees``), the table selects a class by its tc handle. The delay engine uses
        # class numbers, and needs whole packets for the classes that make per-packet decisions.
        if self.trees is not None:
            handles = {key: class_of(number) for key, number in layout.classes.items()}
            aliases = {key: class_of(number) for key, number in layout.aliases.items()}
            ports = {
                port: {key: class_of(n) for key, n in keys.items()} for port, keys in layout.ports.items()
            }
            self.rules.commit(Layout(layout.groups, handles, aliases, ports), per_packet=frozenset(), now=now)
        else:
            per_packet = frozenset(number for number, impairment in classes.items() if impairment.per_packet)
            self.rules.commit(layout, per_packet, now)
        self.layout = layout
        if self.trees is not None:
            self.trees.snapshot()  # ``check`` compares the qdiscs with this state

    def check(self, now: float) -> str | None:
        """Describe how the table or qdiscs differ from what was installed, or return None."""
        problems = self.rules.check(now)
        if problems is None and self.trees is not None:
            problems = "; ".join(self.trees.check().values()) or None
        return problems

    def drop(self, numbers: Collection[int]) -> None:
        """Delete these drained classes, and any root qdisc that has no class left."""
        if self.trees is not None:
            with contextlib.suppress(OSError):  # the undo record still covers it
                self.trees.drop(numbers)
                self.trees.remove([link for link in self.trees.links if not self.trees.classes(link)])

    def remove_if_idle(self) -> None:
        """Remove the nftables table, ignoring errors. The caller must have checked that it is idle."""
        with contextlib.suppress(OSError):
            self.rules.remove()

    def clear(self) -> None:
        """Remove the table and all qdiscs. Raises OSError."""
        self.rules.remove()
        self.layout = Layout({}, {})
        if self.trees is not None:
            self.trees.remove()

    def close(self) -> None:
        """Discard the undo records and release the namespace. Call only after ``clear``."""
        if self._undo is not None:
            for number in self._links_by_record:
                self._undo.done(number)
        self.rules.close()
        if self.trees is not None:
            self.trees.close()
