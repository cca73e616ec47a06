"""Reconciliation of the kernel's traffic shaping with the desired link impairments.

A change first creates its traffic classes (in HTB or the delay engine), then atomically updates one nftables
table per network namespace. Replaced classes are deleted only after their queues have had time to drain.

Queued packets keep their delivery times, so reducing a delay reorders packets. Nodes that share a namespace
or an address are refused, and so is a root qdisc or a table of another owner.

A lapse is reported if the table, one of its sets or a qdisc was removed or replaced, if the delay engine
exited or fell behind, or if a flow began before its alias was known. After an exit of the engine, packets
pass unshaped until the next change.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from functools import cached_property, partial
from typing import Any, ClassVar

from faults.agent.address_aliases import Alias
from faults.agent.conditions.kind import Done
from faults.agent.conditions.links import kernel_support
from faults.agent.conditions.links.classifier import NetfilterHook
from faults.agent.conditions.links.delay_client import DelayEngineClient
from faults.agent.conditions.links.impairments import (
    Impairment,
    Key,
    Layout,
    Links,
    late_links,
    lay_out_all,
    lay_out_of,
    pack,
    read_links,
    reject_indistinguishable,
    reject_mixed_duplication,
)
from faults.agent.conditions.links.interfaces import InterfaceSource, LabInterfaces, choose_hook
from faults.agent.conditions.links.port_links import resolve_ports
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
_MAX_RATE_LIMITED_NODES = 20_000
_SOCKET_BUFFER_BYTES = 64_000
"""A longer queue can fill a UDP socket's default send buffer, and so block its packets to other peers."""
_LATE_ALIAS = (
    "a new connection with {0.node} through {0.address} port {0.port} passed unshaped until that address was "
    "attributed; let the nodes dial each other's own address"
)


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
        """Start probing the kernel's support for traffic shaping.

        ``ground`` provides the nodes' interfaces (default: the local driver's), and ``means`` overrides the
        probe's result. ``undo`` records each change, and ``note`` is the ownership comment on the nftables
        tables.
        """
        self._loop = loop
        self._nodes: Mapping[str, Node] = nodes if isinstance(nodes, Mapping) else nodes.all
        self._peers: Mapping[str, NodeLocation] = {} if isinstance(nodes, Mapping) else nodes.peers
        self._given_interfaces = ground
        self._undo = undo
        self._owner_comment = note
        self._given_support = means
        kernel_support.start_probe()
        self._engine: DelayEngineClient | None = None
        self._links = Links((), ())
        self._namespaces: dict[int, ShapedNamespace] = {}
        self._class_numbers: dict[Key, int] = {}
        self._draining: dict[int, float] = {}
        """Replaced classes that may still hold packets, with the time by which each has drained."""
        self._next_class = 1
        self._lease_expiry = 0.0
        self._current_change: Iterator[None] | None = None
        self._finished: list[tuple[Done, list[str]]] = []
        """The callbacks and errors of applied changes, which wait until ``_opening`` is empty."""
        self._opening: set[int] = set()
        """The inodes of the namespaces whose queues the delay engine is still opening."""
        self._bind_errors: dict[int, str] = {}
        """Errors by namespace inode, for namespaces whose queues the engine could not bind."""
        self._update_errors: list[str] = []
        self._aliases: set[Alias] = set()
        self._late_aliases: dict[str, Alias] = {}
        """By node: the alias of a flow that has escaped since the last ``find_drift``."""
        self._timer: Timer | None = None

    @cached_property
    def _support(self) -> kernel_support.ShapingSupport:
        return self._given_support or kernel_support.shaping_support()

    @cached_property
    def _uses_netem(self) -> bool:
        return self._support.mechanism == kernel_support.NETEM

    @cached_property
    def _interfaces(self) -> InterfaceSource:
        return self._given_interfaces or LabInterfaces()

    @cached_property
    def _hook(self) -> NetfilterHook:
        queue = "" if self._uses_netem else self._support.queue
        return choose_hook(self._interfaces, netem=self._uses_netem, queue=queue, note=self._owner_comment)

    def prepare(self, wanted: Any) -> Links:
        """Parse the requested link impairments, and check that this host can apply them. Return them parsed.

        No traffic is affected yet, but what the change will need is set up: the namespaces are opened, and
        the userspace delay engine is started if the kernel's netem cannot be used. Raises LookupError or
        ValueError.
        """
        links = read_links(wanted)
        if not links.shaped:  # no link is impaired
            return links
        for name in links.names:
            if name not in self._nodes and name not in self._peers:
                raise LookupError(f"there is no node {name!r}")
        involved = set(links.names)
        links = resolve_ports(links, lambda name: self._location_of(name).ports if name in involved else {})
        if not self._support.mechanism:
            raise ValueError(self._support.unsupported_message)
        if not self._uses_netem and self._engine is None:
            self._engine = DelayEngineClient(self._loop)
        self._check_rate_limit_count(links)
        if not self._interfaces.central:  # ``central`` means that one namespace routes all nodes' traffic
            self._require_distinguishable(links)
        # On some kernels, a netem qdisc that duplicates packets cannot share an interface with another one.
        if self._uses_netem and not self._support.mixes:
            reject_mixed_duplication(links, by_source=self._interfaces.central)
        for name in self._shaping_nodes(links):
            if shaped := self._shaped_namespace(name):
                # Check that no foreign nftables table or qdisc is in the way on these nodes' interfaces.
                affected_nodes = links.receivers if self._interfaces.central else [name]
                self._require_unowned(affected_nodes, shaped)
        return links

    def _check_rate_limit_count(self, links: Links) -> None:
        """Raise ValueError if netem would need a bandwidth limit for too many sending nodes."""
        # ``shaped`` has (sender block, receiver block, impairment) entries. A block is a group of nodes.
        rate_limited_count = sum(
            len(links.blocks[from_block])
            for from_block, _, impairment in set(links.shaped)
            if impairment.rate_bit_s
        )
        if self._uses_netem and rate_limited_count > _MAX_RATE_LIMITED_NODES:
            raise ValueError(
                f"at most {_MAX_RATE_LIMITED_NODES} nodes on this host can have their own bandwidth limit, "
                f"not {rate_limited_count}"
            )

    def _require_distinguishable(self, links: Links) -> None:
        """Raise ValueError unless each node of ``links`` has its own namespace and addresses."""
        locations = {name: self._location_of(name) for name in links.names}
        reject_indistinguishable(
            {node: location.inode for node, location in locations.items()},
            {node: location.addresses for node, location in locations.items()},
        )

    def _require_unowned(self, names: list[str], shaped: ShapedNamespace) -> None:
        """Raise ValueError if a table or root qdisc that this run did not create is in the way."""
        # ``rules`` is the namespace's nftables table, and ``trees`` its qdiscs (None without netem).
        error = shaped.rules.conflict()
        if shaped.trees is not None and not error:
            interfaces = {
                interface.link for name in names for interface in self._interfaces.ends(self._nodes[name])
            }
            error = shaped.trees.conflict(interfaces)
        if error:
            raise ValueError(f"links{self._node_suffix(shaped)}: {error}")

    def _shaping_nodes(self, links: Links) -> list[str]:
        """Return the local nodes in whose namespaces traffic must be shaped.

        These are the senders with netem and the receivers with NFQUEUE. With the local driver, any one node
        identifies the routing namespace. Nodes on other hosts are handled by their own agents.
        """
        if self._interfaces.central:
            return links.names[:1]
        # A block is a group of nodes, and ``links.shaped`` holds (sender block, receiver block, impairment).
        shaping_blocks = {sender if self._uses_netem else receiver for sender, receiver, _ in links.shaped}
        return [
            name for block in sorted(shaping_blocks) for name in links.blocks[block] if name in self._nodes
        ]

    # --- applying a change

    def hold(self, wanted: Any, prepared: Links, since: float, done: Done) -> None:
        """Start applying the link impairments ``prepared``, and pass any errors to ``done`` when finished.

        If the delay engine is needed but has exited, it is restarted first. The unparsed request (``wanted``)
        and the scheduled time (``since``) belong to the reconciler interface, and are unused here.
        """
        self._links = prepared
        self._update_errors = []
        self._aliases = self._current_aliases()
        if not prepared.shaped:
            self._late_aliases.clear()
        if self._engine and self._engine.ended and prepared.shaped:
            self._restart_engine()
        self._apply(done, rebuild=True)

    def _restart_engine(self) -> None:
        """Restart the delay engine after it has exited."""
        self._engine = DelayEngineClient(self._loop)
        self._bind_errors.clear()
        for shaped in self._namespaces.values():
            self._serve(shaped)
        self._engine.classes({number: impairment for (impairment, _), number in self._class_numbers.items()})

    def _apply(self, done: Done, *, rebuild: bool) -> None:
        """Start applying the desired impairments. ``rebuild`` also rewrites layouts that are unchanged."""
        if self._current_change is not None:
            for _ in self._current_change:  # run its remaining steps without yielding to the event loop
                pass
        self._current_change = self._change_steps(done, rebuild)
        self._continue(self._current_change)

    def _continue(self, steps: Iterator[None]) -> None:
        """Run a change's steps for one time slice, and leave the rest to the event loop's next turn."""
        slice_end = now() + _STEP_S
        for _ in steps:
            if now() > slice_end:
                self._loop.after(0, partial(self._continue, steps))
                return
        if self._current_change is steps:
            self._current_change = None

    def _change_steps(self, done: Done, rebuild: bool) -> Iterator[None]:
        """Bring every namespace's traffic shaping in line with the desired impairments, in small steps.

        This generator yields between steps, so that the event loop can run. At the end, ``done`` receives the
        error messages.

        Each impairment is applied by a numbered traffic class, and a namespace's *layout* maps packets'
        addresses to classes. New classes are created first, and then the layout is switched. Old classes are
        deleted only after they have delivered their queued packets. A namespace whose layout is unchanged is
        skipped, unless ``rebuild`` is set.
        """
        problems: list[str] = []
        previous_numbers, self._class_numbers = self._class_numbers, {}
        layouts = self._lay_out(previous_numbers, problems)
        impairments = {
            class_number: impairment for (impairment, _), class_number in self._class_numbers.items()
        }
        if self._engine:
            new_classes = {
                class_number: impairment
                for class_number, impairment in impairments.items()
                if class_number not in previous_numbers.values()
            }
            self._engine.classes(new_classes)  # the delay engine already has the other classes
        for shaped, layout in layouts:
            is_outdated = rebuild or layout != shaped.layout
            if not is_outdated:
                continue
            classes = {class_number: impairments[class_number] for class_number in layout.class_numbers}
            try:
                if classes:
                    yield from self._create_classes(shaped, classes)
                shaped.commit(layout, classes, now())
            except OSError as problem:
                problems.append(f"links{self._node_suffix(shaped)}: {problem.strerror or problem}")
            yield
        self._start_draining(previous_numbers)
        self._release_idle()  # delete the classes that have drained, and schedule the deletion of the rest
        self._finished.append((done, problems))
        self._run_callbacks()

    def _create_classes(self, shaped: ShapedNamespace, classes: Mapping[int, Impairment]) -> Iterator[None]:
        """Create a namespace's missing traffic classes, yielding between batches. Raises OSError."""
        if error := shaped.rules.conflict():
            raise OSError(error)
        # Only netem needs classes on the interfaces (qdisc ``trees``). The delay engine does not.
        classes_by_interface = self._classes_by_interface(shaped, classes) if shaped.trees is not None else {}
        shaped.note(classes_by_interface)  # write the undo record before changing the namespace
        yield from shaped.add_classes(classes_by_interface)

    def _start_draining(self, previous_numbers: Mapping[Key, int]) -> None:
        """Record when each previous traffic class that is no longer used will have delivered its packets."""
        for key, number in previous_numbers.items():
            if key not in self._class_numbers:
                # The class's impairment bounds how long a packet can stay queued.
                old_impairment, _owner = key
                self._draining[number] = now() + old_impairment.longest_s + _SETTLE_S

    def _run_callbacks(self) -> None:
        """Report the finished changes to their ``done`` callbacks, unless the delay engine is not ready.

        The engine opens each namespace's packet queues asynchronously, and a change takes effect only then.
        So nothing is reported while a namespace is in ``_opening``. Errors from opening the queues are
        reported with each change's own problems.
        """
        if self._opening:
            return
        finished, self._finished = self._finished, []
        for done, problems in finished:
            done([*problems, *(f"links: {error}" for error in self._bind_errors.values())])

    def _lay_out(
        self, previous_numbers: Mapping[Key, int], problems: list[str]
    ) -> list[tuple[ShapedNamespace, Layout]]:
        """Compute each namespace's new layout, which maps packets' addresses to numbered traffic classes.

        Return (namespace, layout) for all open namespaces. One that needs no more shaping gets an empty
        layout. A class that already exists keeps its number from ``previous_numbers``. Errors are appended to
        ``problems``.
        """
        class_number_of = partial(self._class_number, previous_numbers)
        # Open the namespaces that need shaping, and note the nodes of each. An inode identifies a namespace.
        names_by_inode: dict[int, list[str]] = {}
        for name in self._shaping_nodes(self._links):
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
            elif self._interfaces.central:  # one namespace routes all nodes' traffic
                layout = lay_out_all(
                    self._links, self._addresses, class_number_of, by_source=self._uses_netem
                )
            else:  # in a node's own namespace, netem shapes sent packets, and NFQUEUE received packets
                shaped.names = names
                layout = lay_out_of(
                    self._links,
                    self._addresses,
                    class_number_of,
                    names,
                    sending=self._uses_netem,
                    aliases=lambda name: self._location_of(name).aliases,
                )
            layouts.append((shaped, layout))
        return layouts

    def _classes_by_interface(
        self, shaped: ShapedNamespace, classes: Mapping[int, Impairment]
    ) -> dict[int, dict[int, Impairment]]:
        """Return the traffic classes that a namespace needs: interface index → class number → impairment.

        A traffic class is a netem queue that applies one impairment. ``classes`` has all that the namespace
        uses.
        """
        # In a node's own namespace, every interface needs every class.
        if not self._interfaces.central:
            interfaces = {
                interface.link
                for name in shaped.names
                for interface in self._interfaces.ends(self._nodes[name])
            }
            leaves = dict(classes)
            if self._support.mixes or not any(one.duplicate for one in classes.values()):
                for number, one in classes.items():
                    if one.backlog_bytes > _SOCKET_BUFFER_BYTES and not one.delay_s:
                        leaves[number] = one._replace(delay_s=1e-6)  # netem then releases the socket's buffer
            return dict.fromkeys(interfaces, leaves)
        # In the namespace that routes all nodes, an interface needs the classes of the links into its node.
        # A block is a group of nodes.
        classes_by_interface: dict[int, dict[int, Impairment]] = {}
        for from_block, to_block, condition in self._links.shaped:
            # With a rate limit, each sender owns a class, so that senders do not share the bandwidth.
            # Otherwise all senders share one class, whose owner is "".
            owners = self._links.blocks[from_block] if condition.rate_bit_s else [""]
            needed_classes = {self._class_numbers[condition, owner]: condition for owner in owners}
            for target in self._links.blocks[to_block]:
                for interface in self._interfaces.ends(self._nodes[target]):
                    classes_by_interface.setdefault(interface.link, {}).update(needed_classes)
        return classes_by_interface

    def _addresses(self, name: str) -> list[bytes]:
        location = self._location_of(name)
        return pack((*location.addresses, *location.others))

    def _current_aliases(self) -> set[Alias]:
        located = (name for name in self._links.names if name in self._nodes or name in self._peers)
        return {alias for name in located for alias in self._location_of(name).aliases}

    def _location_of(self, name: str) -> Location:
        """Return the location of a local node or a peer."""
        return self._nodes[name].location if name in self._nodes else self._peers[name]

    def _class_number(self, previous_numbers: Mapping[Key, int], key: Key) -> int:
        """Return the number of the traffic class ``key``, and assign one if this change has not done so yet.

        A class that existed before this change keeps its number from ``previous_numbers``. A new class gets
        an unused number.
        """
        if key not in self._class_numbers:
            if key in previous_numbers:
                self._class_numbers[key] = previous_numbers[key]
            else:
                self._class_numbers[key] = self._allocate_class_number(previous_numbers)
        return self._class_numbers[key]

    def _allocate_class_number(self, previous_numbers: Mapping[Key, int]) -> int:
        """Return an unused number, from 1 to ``LAST_CLASS``, for a new traffic class.

        Three kinds of class occupy a number: those from before this change (``previous_numbers``), those of
        this change, and replaced ones that are still delivering their queued packets (draining). The search
        continues from the last number allocated, and wraps around.
        """
        used = {*previous_numbers.values(), *self._class_numbers.values(), *self._draining}
        if len(used) >= LAST_CLASS:  # out of class numbers: delete the draining classes early
            self._release_idle(float("inf"))
            # Their numbers are now free.
            used &= {*previous_numbers.values(), *self._class_numbers.values()}
        while self._next_class in used:
            self._next_class = self._next_class % LAST_CLASS + 1
        return self._next_class

    # --- namespaces

    def _shaped_namespace(self, name: str) -> ShapedNamespace | None:
        """Get or create the state of the namespace in which a node's links are shaped.

        Returns None while the node has no namespace. Raises OSError.
        """
        namespace = self._namespace_fd(name)
        if namespace < 0:
            return None
        inode = os.fstat(namespace).st_ino
        if inode not in self._namespaces:
            shaped = ShapedNamespace(namespace, self._hook, netem=self._uses_netem, undo=self._undo)
            shaped.names = [name]
            # The new table gets the rest of the current lease, or a default lease if none is running.
            remaining_s = self._lease_expiry - now()
            shaped.rules.renew(remaining_s if remaining_s > 0 else _FIRST_LEASE_S, now())
            self._namespaces[inode] = shaped
            self._serve(shaped)  # connect the delay engine, if it is used, to the namespace's queues
        return self._namespaces[inode]

    def _namespace_fd(self, name: str) -> int:
        """Return the descriptor of the namespace in which a node's links are shaped; -1 if it has none."""
        node = self._nodes[name]
        if self._interfaces.central:  # one namespace routes all nodes' traffic
            return self._interfaces.ends(node)[0].namespace
        return node.location.namespace

    def _serve(self, shaped: ShapedNamespace) -> None:
        """Have the delay engine serve the NFQUEUE queues of a network namespace."""
        if self._engine and (namespace := self._namespace_fd(shaped.names[0])) >= 0:
            self._opening.add(shaped.inode)
            self._engine.open(str(shaped.inode), namespace, partial(self._on_queues_opened, shaped.inode))

    def _on_queues_opened(self, inode: int, error: str | None) -> None:
        """Record the engine's reply to ``open``, which finished changes may be waiting for."""
        self._opening.discard(inode)
        if error is not None:
            self._bind_errors[inode] = error
        self._run_callbacks()

    def _node_suffix(self, shaped: ShapedNamespace) -> str:
        """Return " of NODES" for error messages, or nothing for the namespace that routes all nodes."""
        return "" if self._interfaces.central else f" of {', '.join(shaped.names)}"

    def _release_idle(self, before: float | None = None) -> None:
        """Delete the replaced traffic classes whose queues have drained by ``before`` (default: now).

        Once none is draining, clean up the idle namespaces. Otherwise set a timer for the next class.
        """
        until = now() if before is None else before
        expired = {class_number for class_number, drained_at in self._draining.items() if drained_at <= until}
        for number in expired:
            del self._draining[number]
        if self._engine:
            self._engine.forget(expired)
        for shaped in self._namespaces.values():
            shaped.drop(expired)
        if not self._draining:
            self._clean_up_idle_namespaces()
        if self._timer:
            self._timer.cancel()
        self._timer = (
            self._loop.at(min(self._draining.values()), self._release_idle) if self._draining else None
        )

    def _clean_up_idle_namespaces(self) -> None:
        """Clean up the namespaces that have no traffic classes or qdiscs left."""
        idle_namespaces = [namespace for namespace in self._namespaces.values() if namespace.idle]
        for shaped in idle_namespaces:
            # The namespace that routes all nodes (``central``) loses only its table, and stays open.
            if self._interfaces.central:
                shaped.remove_if_idle()
            else:
                self._release_namespace(shaped)

    def _release_namespace(self, shaped: ShapedNamespace) -> None:
        """Remove all shaping from a namespace and release it."""
        self._bind_errors.pop(shaped.inode, None)
        with contextlib.suppress(OSError):
            shaped.clear()
        if self._engine:
            self._engine.shut(str(shaped.inode))
        shaped.close()
        del self._namespaces[shaped.inode]

    # --- maintenance

    def follow(self, node: Node) -> None:
        """Update both ends of a node's links after its namespace or addresses changed."""
        self.follow_peers()

    def follow_peers(self) -> None:
        """Rebuild the packet classification after an address change."""
        # With a central routing namespace (the local driver), addresses never change.
        if not (self._namespaces or self._links.shaped) or self._interfaces.central:
            return
        before, self._aliases = self._aliases, self._current_aliases()
        late = late_links(self._links, before, self._aliases, sending=self._uses_netem)
        self._late_aliases |= {name: alias for name, alias in late.items() if name in self._nodes}
        occupied_inodes = {node.location.inode for node in self._nodes.values()}
        vacated = [
            namespace for namespace in self._namespaces.values() if namespace.inode not in occupied_inodes
        ]
        for shaped in vacated:
            self._release_namespace(shaped)
        if self._links.shaped:
            self._apply(self._save_errors, rebuild=False)

    def _save_errors(self, problems: list[str]) -> None:
        """Save the errors of an automatic update for ``find_drift`` to report."""
        self._update_errors = problems

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Describe failed updates, escaped flows, engine failures and modified rules or qdiscs, by node.

        The key None stands for the whole host.
        """
        drift: dict[str | None, str] = {None: "; ".join(self._update_errors)} if self._update_errors else {}
        for name, alias in self._late_aliases.items():
            drift[name] = _LATE_ALIAS.format(alias)
        self._late_aliases.clear()
        if self._engine and (error := self._engine.check(now)):
            drift[None] = error
        for shaped in self._namespaces.values():
            try:
                error = shaped.check(now)
            except OSError as problem:
                error = f"the traffic shaping state cannot be read back: {problem}"
            if error:
                drift[None if self._interfaces.central else shaped.names[0]] = error
        return drift

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``."""
        self._lease_expiry = now + seconds
        for shaped in self._namespaces.values():
            with contextlib.suppress(OSError):  # ``find_drift`` reports a missing table
                shaped.rules.renew(seconds, now)

    def capabilities(self) -> Mapping[str, Any]:
        """Report netem, HTB and NFQUEUE as True or an error, and the chosen mechanism (empty if none)."""
        support = kernel_support.shaping_support()
        errors = {"netem": support.netem, "htb": support.htb, "nfqueue": support.nfqueue}
        return {**{name: error or True for name, error in errors.items()}, "links": support.mechanism}

    def close(self) -> None:
        """Remove all impairments. Never raises."""
        for shaped in list(self._namespaces.values()):
            self._release_namespace(shaped)
        if self._timer:
            self._timer.cancel()
        if self._engine:
            self._engine.close()
