"""Reconciliation of the kernel's traffic shaping with the desired link impairments.

A change first creates its traffic classes (in HTB or the delay engine), then atomically updates one nftables
table per network namespace. Replaced classes are deleted only after their queues have had time to drain.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from functools import cached_property, partial
from typing import Any, ClassVar

from faults.agent.conditions.kind import Done
from faults.agent.conditions.links import kernel_support
from faults.agent.conditions.links.classifier import NetfilterHook
from faults.agent.conditions.links.delay_client import DelayEngineClient
from faults.agent.conditions.links.impairments import (
    Impairment,
    Key,
    Layout,
    Links,
    lay_out_all,
    lay_out_of,
    pack,
    read_links,
    reject_indistinguishable,
    reject_mixed_duplication,
)
from faults.agent.conditions.links.interfaces import InterfaceSource, LabInterfaces, choose_hook
from faults.agent.conditions.links.qdiscs import LAST_CLASS
from faults.agent.conditions.links.shaped_namespace import ShapedNamespace, UndoRecorder
from faults.agent.discovery.location import NodeLocation
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.node_state import Location, Node
from faults.agent.processes.reconciler import Nodes

_STEP_S = 0.002
"""Time slice after which a change that creates many qdiscs yields to the event loop."""
_SETTLE_S = 0.1
"""Safety margin added to a class's maximum drain time."""
_FIRST_LEASE_S = 5.0
_MOST_RATES = 20_000


class LinksReconciler:
    """Link impairments of all nodes of a host.

    ``note`` is the ownership comment on the nftables tables. A ``shape`` record is written to ``undo`` before
    a namespace is modified. ``ground`` defaults to the interfaces of the local driver's routing namespace.
    Kernel support (``means``) is probed in the background; the delay engine is forked, if needed, when the
    first impairment is scheduled.
    """

    part: ClassVar[str] = "links"

    def __init__(
        self,
        loop: Loop,
        nodes: Nodes | Mapping[str, Node],
        ground: InterfaceSource | None = None,
        *,
        undo: UndoRecorder | None = None,
        note: str = "",
        means: kernel_support.ShapingSupport | None = None,
    ) -> None:
        self._loop = loop
        self._nodes: Mapping[str, Node] = nodes if isinstance(nodes, Mapping) else nodes.all
        self._peers: Mapping[str, NodeLocation] = {} if isinstance(nodes, Mapping) else nodes.peers
        self._given_ground = ground
        self._undo = undo
        self._note = note
        self._given_means = means
        kernel_support.start_probe()
        self._delayer: DelayEngineClient | None = None
        self._links = Links((), ())
        self._namespaces: dict[int, ShapedNamespace] = {}
        self._numbers: dict[Key, int] = {}
        self._leaving: dict[int, float] = {}
        """Replaced classes that may still hold packets, with the time by which each has drained."""
        self._next = 1
        self._alive_until = 0.0
        self._work: Iterator[None] | None = None
        self._finished: list[tuple[Done, list[str]]] = []
        self._opening: set[int] = set()
        self._broken: dict[int, str] = {}
        """Errors by namespace inode, for namespaces whose queues the engine could not bind."""
        self._trouble: list[str] = []
        self._timer: Timer | None = None

    @cached_property
    def _means(self) -> kernel_support.ShapingSupport:
        return self._given_means or kernel_support.shaping_support()

    @cached_property
    def _netem(self) -> bool:
        return self._means.mechanism == kernel_support.NETEM

    @cached_property
    def _ground(self) -> InterfaceSource:
        return self._given_ground or LabInterfaces()

    @cached_property
    def _hook(self) -> NetfilterHook:
        queue = "" if self._netem else self._means.queue
        return choose_hook(self._ground, netem=self._netem, queue=queue, note=self._note)

    def prepare(self, wanted: Any) -> Links:
        """Validate the impairments and open the affected namespaces; see ``Reconciler.prepare``."""
        links = read_links(wanted)
        if not links.shaped:
            return links
        for name in links.names:
            if name not in self._nodes and name not in self._peers:
                raise LookupError(f"there is no node {name!r}")
        if not self._means.mechanism:
            raise ValueError(self._means.unsupported_message)
        if not self._netem and self._delayer is None:
            self._delayer = DelayEngineClient(self._loop)
        own_rates = sum(len(links.blocks[i]) for i, _, c in links.shaped if c.rate_bit_s)
        if self._netem and own_rates > _MOST_RATES:
            raise ValueError(
                f"at most {_MOST_RATES} nodes on this host can have their own bandwidth limit, not "
                f"{own_rates}"
            )
        if not self._ground.central:
            locations = {name: self._where(name) for name in links.names}
            reject_indistinguishable(
                {n: p.inode for n, p in locations.items()}, {n: p.addresses for n, p in locations.items()}
            )
        if self._netem and not self._means.mixes:
            reject_mixed_duplication(links, by_source=self._ground.central)
        for name in self._shapers(links):
            if shaped := self._shaped_namespace(name):
                self._require_unowned(links.receivers if self._ground.central else [name], shaped)
        return links

    def _require_unowned(self, names: list[str], shaped: ShapedNamespace) -> None:
        """Raise ValueError if a table or root qdisc that this run did not create is in the way."""
        why = shaped.rules.conflict()
        if shaped.trees is not None and not why:
            ends = {end.link for name in names for end in self._ground.ends(self._nodes[name])}
            why = shaped.trees.conflict(ends)
        if why:
            raise ValueError(f"links{self._node_suffix(shaped)}: {why}")

    def _shapers(self, links: Links) -> list[str]:
        """Return the local nodes in whose namespaces traffic must be shaped.

        These are the senders with netem and the receivers with NFQUEUE. With the local driver, any one node
        identifies the routing namespace. Nodes on other hosts are handled by their own agents.
        """
        if self._ground.central:
            return links.names[:1]
        used = {i if self._netem else j for i, j, _ in links.shaped}
        return [name for i in sorted(used) for name in links.blocks[i] if name in self._nodes]

    # --- applying a change

    def hold(self, wanted: Any, prepared: Links, since: float, done: Done) -> None:
        """Apply the impairments; see ``Reconciler.hold``."""
        self._links = prepared
        self._trouble = []
        if self._delayer and self._delayer.ended and prepared.shaped:
            self._restart_engine()
        self._apply(done, rebuild=True)

    def _restart_engine(self) -> None:
        """Restart the delay engine after it has exited."""
        self._delayer = DelayEngineClient(self._loop)
        self._broken.clear()
        for shaped in self._namespaces.values():
            self._serve(shaped)
        self._delayer.classes({n: key[0] for key, n in self._numbers.items()})

    def _apply(self, done: Done, *, rebuild: bool) -> None:
        for _ in self._work or ():  # finish any change in progress without yielding to the loop
            pass
        self._work = self._change(done, rebuild)
        self._continue(self._work)

    def _continue(self, work: Iterator[None]) -> None:
        until = now() + _STEP_S
        for _ in work:
            if now() > until:
                self._loop.after(0, partial(self._continue, work))
                return
        if self._work is work:
            self._work = None

    def _change(self, done: Done, rebuild: bool) -> Iterator[None]:
        problems: list[str] = []
        former, self._numbers = self._numbers, {}
        layouts = self._lay_out(former, problems)
        conditions = {n: key[0] for key, n in self._numbers.items()}
        if self._delayer:
            self._delayer.classes({n: c for n, c in conditions.items() if n not in former.values()})
        for shaped, layout in layouts:
            if not (rebuild or layout != shaped.layout):
                continue
            classes = {n: conditions[n] for n in set(layout.classes.values())}
            try:
                if classes:
                    if why := shaped.rules.conflict():
                        raise OSError(why)
                    links = self._on_links(shaped, classes) if shaped.trees is not None else {}
                    shaped.note(links)
                    yield from shaped.add_classes(links)
                shaped.commit(layout, classes, now())
            except OSError as problem:
                problems.append(f"links{self._node_suffix(shaped)}: {problem.strerror or problem}")
            yield
        for key, number in former.items():
            if key not in self._numbers:
                self._leaving[number] = now() + key[0].longest_s + _SETTLE_S
        self._release_idle()
        self._finished.append((done, problems))
        self._run_callbacks()

    def _run_callbacks(self) -> None:
        """Run the callbacks of finished changes, once the engine has replied to every ``open``."""
        if self._opening:
            return
        finished, self._finished = self._finished, []
        for done, problems in finished:
            done([*problems, *(f"links: {why}" for why in self._broken.values())])

    def _lay_out(
        self, former: Mapping[Key, int], problems: list[str]
    ) -> list[tuple[ShapedNamespace, Layout]]:
        """Assign class numbers and compute the layout of each namespace that is or will be shaped."""
        number = partial(self._number, former)
        names_by_inode: dict[int, list[str]] = {}
        for name in self._shapers(self._links):
            try:
                shaped = self._shaped_namespace(name)
            except OSError as problem:
                problems.append(f"links of {name}: {problem}")
                continue
            if shaped and name not in names_by_inode.setdefault(shaped.inode, []):
                names_by_inode[shaped.inode].append(name)
        layouts = []
        for inode, shaped in self._namespaces.items():
            names = names_by_inode.get(inode)
            if names is None:
                layout = Layout({}, {})
            elif self._ground.central:
                layout = lay_out_all(self._links, self._addresses, number, by_source=self._netem)
            else:
                shaped.names = names
                layout = lay_out_of(self._links, self._addresses, number, names, sending=self._netem)
            layouts.append((shaped, layout))
        return layouts

    def _on_links(
        self, shaped: ShapedNamespace, classes: Mapping[int, Impairment]
    ) -> dict[int, dict[int, Impairment]]:
        """Return the traffic classes that each interface needs, by interface index."""
        if not self._ground.central:
            ends = {end.link for name in shaped.names for end in self._ground.ends(self._nodes[name])}
            return {link: dict(classes) for link in ends}
        impairments: dict[int, dict[int, Impairment]] = {}
        for i, j, condition in self._links.shaped:
            owners = self._links.blocks[i] if condition.rate_bit_s else [""]
            numbers = [self._numbers[condition, owner] for owner in owners]
            for target in self._links.blocks[j]:
                for end in self._ground.ends(self._nodes[target]):
                    impairments.setdefault(end.link, {}).update(dict.fromkeys(numbers, condition))
        return impairments

    def _addresses(self, name: str) -> list[bytes]:
        return pack(self._where(name).addresses)

    def _where(self, name: str) -> Location:
        return self._nodes[name].place if name in self._nodes else self._peers[name]

    def _number(self, former: Mapping[Key, int], key: Key) -> int:
        """Return the key's existing class number, or allocate one that is not in use or draining."""
        if key not in self._numbers:
            self._numbers[key] = former[key] if key in former else self._fresh(former)
        return self._numbers[key]

    def _fresh(self, former: Mapping[Key, int]) -> int:
        used = {*former.values(), *self._numbers.values(), *self._leaving}
        if len(used) >= LAST_CLASS:  # out of class numbers: delete the draining classes early
            self._release_idle(float("inf"))
            used -= used - {*former.values(), *self._numbers.values()}
        while self._next in used:
            self._next = self._next % LAST_CLASS + 1
        return self._next

    # --- namespaces

    def _shaped_namespace(self, name: str) -> ShapedNamespace | None:
        """Get or create the state of the namespace in which a node's links are shaped.

        Returns None while the node has no namespace. Raises OSError.
        """
        namespace = self._namespace(name)
        if namespace < 0:
            return None
        inode = os.fstat(namespace).st_ino
        if inode not in self._namespaces:
            shaped = ShapedNamespace(namespace, self._hook, netem=self._netem, undo=self._undo)
            shaped.names = [name]
            left = self._alive_until - now()
            shaped.rules.renew(left if left > 0 else _FIRST_LEASE_S, now())
            self._namespaces[inode] = shaped
            self._serve(shaped)
        return self._namespaces[inode]

    def _namespace(self, name: str) -> int:
        node = self._nodes[name]
        return self._ground.ends(node)[0].namespace if self._ground.central else node.place.namespace

    def _serve(self, shaped: ShapedNamespace) -> None:
        """Have the packet delay process serve the NFQUEUE queues of a network namespace."""
        if self._delayer and (namespace := self._namespace(shaped.names[0])) >= 0:
            self._opening.add(shaped.inode)
            self._delayer.open(str(shaped.inode), namespace, partial(self._opened, shaped.inode))

    def _opened(self, inode: int, error: str | None) -> None:
        self._opening.discard(inode)
        if error is not None:
            self._broken[inode] = error
        self._run_callbacks()

    def _node_suffix(self, shaped: ShapedNamespace) -> str:
        return "" if self._ground.central else f" of {', '.join(shaped.names)}"

    def _release_idle(self, before: float | None = None) -> None:
        """Delete drained classes, clean up idle namespaces, and set a timer for the remaining classes."""
        until = now() if before is None else before
        expired = {n for n, at in self._leaving.items() if at <= until}
        for number in expired:
            del self._leaving[number]
        if self._delayer:
            self._delayer.forget(expired)
        for shaped in self._namespaces.values():
            shaped.drop(expired)
        for shaped in [p for p in self._namespaces.values() if p.idle and not self._leaving]:
            if self._ground.central:
                shaped.remove_if_idle()
            else:
                self._leave(shaped)
        if self._timer:
            self._timer.cancel()
        self._timer = (
            self._loop.at(min(self._leaving.values()), self._release_idle) if self._leaving else None
        )

    def _leave(self, shaped: ShapedNamespace) -> None:
        """Remove all shaping from a namespace and release it."""
        self._broken.pop(shaped.inode, None)
        with contextlib.suppress(OSError):
            shaped.clear()
        if self._delayer:
            self._delayer.shut(str(shaped.inode))
        shaped.close()
        del self._namespaces[shaped.inode]

    # --- maintenance

    def follow(self, node: Node) -> None:
        """Update both ends of a node's links after its namespace or addresses changed."""
        self.follow_peers()

    def follow_peers(self) -> None:
        """Rebuild the packet classification after an address change."""
        if not self._namespaces or self._ground.central:
            return
        inhabited = {n.place.inode for n in self._nodes.values()}
        for shaped in [p for p in self._namespaces.values() if p.inode not in inhabited]:
            self._leave(shaped)
        if self._links.shaped:
            self._apply(self._save_errors, rebuild=False)

    def _save_errors(self, problems: list[str]) -> None:
        """Save the errors of an automatic update for ``find_drift`` to report."""
        self._trouble = problems

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Report engine failures and modified rules or qdiscs; see ``Reconciler.find_drift``."""
        drift: dict[str | None, str] = {None: "; ".join(self._trouble)} if self._trouble else {}
        if self._delayer and (wrong := self._delayer.check(now)):
            drift[None] = wrong
        for shaped in self._namespaces.values():
            try:
                wrong = shaped.check(now)
            except OSError as problem:
                wrong = f"the traffic shaping state cannot be read back: {problem}"
            if wrong:
                drift[None if self._ground.central else shaped.names[0]] = wrong
        return drift

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``."""
        self._alive_until = now + seconds
        for shaped in self._namespaces.values():
            with contextlib.suppress(OSError):  # ``find_drift`` reports a missing table
                shaped.rules.renew(seconds, now)

    def capabilities(self) -> Mapping[str, Any]:
        """Report support for netem, HTB and NFQUEUE, and the chosen mechanism (empty if none)."""
        support = kernel_support.shaping_support()
        parts = {"netem": support.netem, "htb": support.htb, "nfqueue": support.nfqueue}
        return {**{name: why or True for name, why in parts.items()}, "links": support.mechanism}

    def close(self) -> None:
        """Remove all impairments. Never raises."""
        for shaped in list(self._namespaces.values()):
            self._leave(shaped)
        if self._timer:
            self._timer.cancel()
        if self._delayer:
            self._delayer.close()
