"""Network partitions, defined by a shape or by explicit sides."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from fractions import Fraction
from itertools import chain
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    GetJsonSchemaHandler,
    PlainSerializer,
    StringConstraints,
    ValidatorFunctionWrapHandler,
    WrapValidator,
    model_validator,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema

from faults.conditions.rejections import Rejection
from faults.fault import ChoiceError, Chosen, Fault, Hit, Pool, in_order
from faults.fields import (
    AMOUNT,
    DEFAULT_GRAPH,
    NAME,
    Amount,
    SetField,
    Targets,
    as_targets,
    parse_amount,
    problem,
)
from faults.graph_targets import minimum_cut
from faults.model import NetworkModel
from faults.select import (
    amount_to_count,
    beside_byzantine,
    by_stake,
    counted,
    describe,
    select,
    selected_layers,
    shares_f,
    split_proportionally,
)

Shape = Literal["halves", "thirds", "minority", "bridge", "majorities_ring", "random", "zones", "min_cut"]
LETTERS = "abcdefghijklmnopqrstuvwxyz"
BRIDGE = "bridge"
RING = "ring"


def _parse_side(value: Any, validate_selector: ValidatorFunctionWrapHandler) -> Any:
    """Parse a side as an amount if it looks like an amount, otherwise as a node selector."""
    if isinstance(value, Amount) or not isinstance(value, str | list | tuple | dict | Targets):
        return parse_amount(value)
    if isinstance(value, str) and (value[:1].isdigit() or re.fullmatch(AMOUNT, value)):
        return parse_amount(value)
    return validate_selector(as_targets(value))


def _parse_sides(value: Any) -> Any:
    """Convert a list of sides to a mapping with the names ``a``, ``b``, …, and require at least two."""
    if isinstance(value, list | tuple):
        if len(value) > len(LETTERS):
            raise problem(
                "sides",
                f"a list has at most {len(LETTERS)} sides: name them, as in {{small: 30%, big: rest}}",
            )
        value = dict(zip(LETTERS, value, strict=False))
    if not isinstance(value, dict) or len(value) < 2:
        raise problem(
            "sides", "a partition needs at least two sides: write [30%, rest] or {small: 30%, big: rest}"
        )
    return value


class _SideSchema:
    """The JSON Schema of a side: an amount or a set of nodes."""

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        names = {"type": "array", "items": {"type": "string"}}
        return {"anyOf": [{"type": "integer", "minimum": 0}, {"type": "string"}, names, handler(core)]}


class _SidesSchema:
    """The JSON Schema of sides: a list, or a mapping of names."""

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Return a schema that accepts the sides as a mapping or as a list."""
        mapping = {**handler(core), "minProperties": 2}
        # Pydantic puts the schema of one side under either of two keys.
        patterns = mapping.get("patternProperties", {})
        side: Any = mapping.get("additionalProperties") or next(iter(patterns.values()), {})
        return {"anyOf": [mapping, {"type": "array", "items": side, "minItems": 2, "maxItems": len(LETTERS)}]}


if TYPE_CHECKING:
    Sides = dict[str, Amount | Targets]
else:
    Side = Annotated[
        Targets,
        WrapValidator(_parse_side),
        PlainSerializer(str, return_type=str, when_used="json"),
        _SideSchema(),
    ]
    SideName = Annotated[str, StringConstraints(pattern=rf"^{NAME}$")]
    Sides = Annotated[dict[SideName, Side], BeforeValidator(_parse_sides), _SidesSchema()]


class Partition(Fault, Targets, kind="partition", short="shape"):
    """Creates a network partition: nodes on different sides cannot reach each other.

    Set either ``shape`` or ``sides``. With ``by: stake``, sides are sized by stake instead of by node count.
    Other steps and expectations refer to a side as ``STEP.SIDE``. With ``onset`` and ``heal``, nodes are cut
    off from the other sides, and reconnected, one at a time.

    The shapes ``halves`` and ``random`` (random sizes) have the sides ``a`` and ``b``, and ``thirds`` adds
    ``c``. ``minority`` has ``small`` (just under half) and ``big``. ``zones`` has one side per zone, named
    after the zone. ``bridge`` has ``a``, ``b``, and the side ``bridge``, which reaches both. In
    ``majorities_ring``, every node with stake reaches a different majority, and the others join ``bridge``.
    ``min_cut`` has ``small`` and ``big``, and cuts the fewest edges that split the live peer graph of the
    selected nodes; stopped nodes join ``big``.

    Sides consist of whole participants: all clients of a participant are on the same side, unless ``sides``
    or a zone places one of them elsewhere. If ``of`` covers only some layers, the clients of the other layers
    reach every side.
    """

    shape: Shape | None = None
    """Predefined layout of the partition."""
    sides: Sides | None = None
    """Explicit sides, each an amount, ``rest`` or a node selector. A list (``[30%, rest]``) names them ``a``,
    ``b`` and so on; a mapping (``{small: 30%, big: rest}``) sets their names.
    """
    over: SetField | None = None
    """Nodes that reach both sides in the shape ``bridge``. Default: one random node."""
    others: Literal["rest", "spread", "bridge"] = "rest"
    """Placement of unselected nodes: on the last side (``rest``), on all sides in proportion (``spread``), or
    connected to every side (``bridge``, which ``majorities_ring`` always uses). Unselected helpers always
    reach every side.
    """
    graph: str | None = None
    """Graph that the shape ``min_cut`` splits. Default: ``overlay``."""
    reject: bool = False
    """Whether to answer blocked packets as a rejecting firewall does, with a TCP RST or an ICMP "port
    unreachable", instead of dropping them silently. An open connection breaks when it next sends. Where cuts
    overlap, rejecting takes precedence.
    """

    @model_validator(mode="after")
    def _one_form(self) -> Partition:
        """Require exactly one of ``shape`` and ``sides``, and reject fields that do not go with it."""
        if (self.shape is None) == (self.sides is None):
            raise ValueError("a partition needs exactly one of 'shape' (halves, thirds, …) and 'sides'")
        if self.over is not None and self.shape != "bridge":
            raise ValueError("'over' selects the bridge nodes and requires 'shape: bridge'")
        if self.graph is not None and self.shape != "min_cut":
            raise ValueError("'graph' names the graph to split and requires 'shape: min_cut'")
        if self.sides is not None:
            rests = [
                name for name, side in self.sides.items() if isinstance(side, Amount) and side.kind == "rest"
            ]
            if len(rests) > 1:
                raise ValueError(f"only one side of a partition can be 'rest', not {' and '.join(rests)}")
            if BRIDGE in self.sides:
                raise ValueError(
                    "'bridge' is reserved for nodes that reach all sides; give the side another name"
                )
        return self

    def choose(self, pool: Pool) -> Chosen:
        """Divide the nodes into the sides of the partition. The members of the sides are the targets.

        The nodes of one participant, its *clients*, normally stay on the same side. So the sides are chosen
        with one representative node per participant, and the other clients are added at the end.
        """
        participants = pool.participants
        # Another partition may be active on the same nodes, so busy nodes are avoided only with ``pick``.
        selected = select(self, pool, avoid_busy=self.pick is not None)
        candidates = participants.representatives(selected)
        # A layer is one kind of client, such as the execution clients. The field ``of`` can limit the
        # partition to some layers. The clients in the other layers are then not added to the sides.
        layers = selected_layers(self, pool) or frozenset(participants.layers)
        in_other_layers = {n for n in pool.members if participants.layer(n) not in {"", *layers}}

        def selected_clients(names: Iterable[str]) -> list[str]:
            """Expand nodes to all clients of their participants in the selected layers."""
            return [n for n in participants.whole(names) if n not in in_other_layers]

        if self.shape == "majorities_ring":
            return self._choose_ring(candidates, selected_clients, pool)
        bridge: tuple[str, ...] = ()
        if self.shape == "bridge":
            bridge = self._choose_bridge(candidates, pool)
            candidates = [n for n in candidates if n not in participants.whole(bridge)]
        # The clients of one participant may be in different zones, so each is placed separately.
        if self.shape == "zones":
            candidates = selected_clients(candidates)
        sides = self._split_candidates(candidates, pool)
        # Assign the participants that the target fields did not select.
        placed = {*participants.whole(chain(bridge, *sides.values())), *in_other_layers}
        outside = participants.representatives(n for n in pool.members if n not in placed)
        self._assign_others(outside, sides, pool)
        final_sides = _complete_sides(sides, bridge, selected_clients, pool)
        # The side ``bridge`` is only in ``final_sides``, so its nodes are not targets.
        targets = in_order((node for name in sides for node in final_sides[name]), pool)
        return Chosen(targets, final_sides)

    def graphs_needed(self) -> frozenset[str]:
        """Return the names of the live graphs that target selection reads, including the one that the shape
        ``min_cut`` splits.
        """
        needed = super().graphs_needed()
        return (needed | {self.graph or DEFAULT_GRAPH}) if self.shape == "min_cut" else needed

    def _choose_bridge(self, candidates: Sequence[str], pool: Pool) -> tuple[str, ...]:
        """Return the nodes that reach both sides: those in ``over``, or one random candidate."""
        if self.over is not None:
            return select(self.over, pool, avoid_busy=False)
        return (pool.rng.choice([n for n in candidates if n not in pool.non_voters] or candidates),)

    def _split_candidates(self, candidates: Sequence[str], pool: Pool) -> dict[str, list[str]]:
        """Split the candidates by the field ``sides`` or ``shape``. Raises ChoiceError if a side is empty."""
        if self.sides is not None:
            sides = self._explicit_sides(candidates, pool)
        else:
            sides = self._sides_from_shape(candidates, pool)
        for name, members in sides.items():
            if not members:
                raise ChoiceError(
                    f"side '{name}' would be empty ({len(candidates)} {pool.participants.noun} to partition)"
                )
        return sides

    def _sides_from_shape(self, candidates: Sequence[str], pool: Pool) -> dict[str, list[str]]:
        """Split the candidates into the named sides of ``shape``."""
        weights = self._stake_weights(pool)
        if self.shape == "minority":
            small = self._sample_side(Amount("minority"), candidates, remaining=candidates, pool=pool)
            return {"small": small, "big": [n for n in candidates if n not in small]}
        if self.shape == "zones":
            return _sides_by_zone(candidates, pool)
        if self.shape == "min_cut":
            small, big = minimum_cut(candidates, self.graph or DEFAULT_GRAPH, pool)
            return {"small": small, "big": big}
        if self.shape == "random":
            order = list(candidates)
            pool.rng.shuffle(order)
            split_index = pool.rng.randint(1, len(order) - 1) if len(order) > 1 else 0
            return {"a": order[:split_index], "b": order[split_index:]}
        side_count = 3 if self.shape == "thirds" else 2  # ``halves`` and ``bridge`` have two sides
        equal_parts = [Fraction(1, side_count)] * side_count
        voters = [n for n in candidates if n not in pool.non_voters]
        parts = split_proportionally(voters, equal_parts, pool.rng, weights)
        # Nodes without stake are dealt afterwards, so that they cannot unbalance the voters.
        others = [n for n in candidates if n in pool.non_voters]
        pool.rng.shuffle(others)
        for node in others:
            min(parts, key=len).append(node)
        return dict(zip(LETTERS, parts, strict=False))

    def _explicit_sides(self, candidates: Sequence[str], pool: Pool) -> dict[str, list[str]]:
        """Return the nodes of each side that the field ``sides`` declares. Raises ChoiceError.

        Sides with a node selector are filled first. Sides with an amount, such as 30% of all ``candidates``,
        are then drawn from the remaining candidates. The side ``rest`` gets those that are left.
        """
        assert self.sides is not None
        selected = {
            name: list(select(selector, pool, avoid_busy=False))
            for name, selector in self.sides.items()
            if isinstance(selector, Targets)
        }
        side_of = _side_by_node(selected)
        amounts = {
            name: side
            for name, side in self.sides.items()
            if isinstance(side, Amount) and side.kind != "rest"
        }
        fractions = [
            Fraction(str(amount.value)) / 100 for amount in amounts.values() if amount.kind == "percent"
        ]
        assigned = set(pool.participants.whole(side_of))  # all nodes of the selected nodes' participants
        remaining = [n for n in candidates if n not in assigned]
        # Percentages that add up to 100% are split together, so that rounding leaves no node out.
        has_only_percentages = not selected and len(fractions) == len(self.sides)
        if has_only_percentages and sum(fractions) == 1:
            parts = split_proportionally(candidates, fractions, pool.rng, self._stake_weights(pool))
            return dict(zip(self.sides, parts, strict=True))
        sampled: dict[str, list[str]] = {}
        for name, amount in amounts.items():
            sampled[name] = self._sample_side(amount, candidates, remaining, pool)
            remaining = [n for n in remaining if n not in sampled[name]]
        rest = next((name for name in self.sides if name not in selected and name not in amounts), None)
        if rest is None and remaining and amounts:
            noun = pool.participants.noun
            raise ChoiceError(
                f"{len(remaining)} of {len(candidates)} {noun} would be on no side: make one side 'rest'"
            )
        return {
            name: selected.get(name) or sampled.get(name) or (remaining if name == rest else [])
            for name in self.sides
        }

    def _sample_side(
        self, amount: Amount, candidates: Sequence[str], remaining: Sequence[str], pool: Pool
    ) -> list[str]:
        """Draw one side at random from ``remaining``. Its size is ``amount`` of all ``candidates``."""
        infos = {n.name: n for n in pool.nodes}
        candidates = counted(amount, candidates, pool)
        eligible = set(candidates)
        shuffled = [n for n in remaining if n in eligible]
        pool.rng.shuffle(shuffled)
        if shares_f(amount, map(infos.__getitem__, shuffled), pool):
            return beside_byzantine(amount, [infos[n] for n in shuffled], pool)
        if self.by == "stake" and amount.kind != "count":
            return by_stake(
                amount, [infos[n] for n in shuffled], pool.participants.stake(candidates), pool.quorum
            )
        count = amount_to_count(amount, len(candidates), pool.quorum)
        if count > len(shuffled):
            raise ChoiceError(
                f"a side of {amount} needs {count} {pool.participants.noun}, and only {len(shuffled)} of "
                f"{describe(self)} are left"
            )
        return shuffled[:count]

    def _assign_others(self, outside: Sequence[str], sides: dict[str, list[str]], pool: Pool) -> None:
        """Add the unselected nodes (``outside``) to ``sides``, as the field ``others`` specifies.

        ``bridge`` adds them to no side, ``rest`` to the last, and ``spread`` to all in proportion to size.
        """
        if self.others == "bridge" or not outside:
            return
        if self.others == "rest":
            last_side = list(sides)[-1]
            sides[last_side] = [*sides[last_side], *outside]
            return
        sizes = [pool.participants.count(members) for members in sides.values()]
        fractions = [Fraction(size, sum(sizes)) for size in sizes]
        for name, added in zip(list(sides), split_proportionally(outside, fractions, pool.rng), strict=True):
            sides[name] = [*sides[name], *added]

    def _stake_weights(self, pool: Pool) -> Mapping[str, float] | None:
        """Return each node's stake if the sides are sized by stake, otherwise None."""
        return {n.name: n.stake for n in pool.nodes} if self.by == "stake" else None

    def _choose_ring(
        self, candidates: Sequence[str], selected_clients: Callable[[Iterable[str]], list[str]], pool: Pool
    ) -> Chosen:
        """Shuffle the candidates into the side ``ring``, where each one and its neighbours form a majority.

        Each candidate represents a participant, and ``selected_clients`` expands candidates to their
        participants' nodes. All other nodes form the side ``bridge``, which is cut from no node.
        """
        order = counted(Amount("majority"), candidates, pool)
        if len(order) < 4:
            noun = pool.participants.noun + (" with stake" if len(order) < len(candidates) else "")
            raise ChoiceError(f"a ring of majorities needs at least 4 {noun}, not {len(order)}")
        pool.rng.shuffle(order)
        ring = tuple(selected_clients(order))
        outside = in_order(set(pool.names).difference(ring), pool)
        return Chosen(in_order(ring, pool), {RING: ring} | ({BRIDGE: outside} if outside else {}))

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Cut the active nodes from all nodes on other sides, whether active or not.

        ``hit.units`` is set while only some nodes are active, as during a gradual onset or heal. The reverse
        direction is then cut explicitly, because the nodes at the other end may be inactive.
        """
        if self.reject:
            for rule in self._cut(NetworkModel(model.nodes), hit).rules:
                model = model.with_links(rule.sources, rule.targets, Rejection())
        return self._cut(model, hit)

    def _cut(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        sides = hit.chosen.sides
        if RING in sides:
            return _cut_ring(model, hit.chosen.participants.split(sides[RING]), hit)
        cut_sides = {name: members for name, members in sides.items() if name != BRIDGE}
        for name, members in cut_sides.items():
            active = [n for n in members if hit.includes(n)]
            opposite = [
                n for other, other_members in cut_sides.items() if other != name for n in other_members
            ]
            model = model.with_cut(active, opposite)
            if hit.units is not None:
                model = model.with_cut(opposite, active)
        return model

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Return the nodes that count towards the blast radius.

        The largest side counts as the surviving network, so only the other sides are harmed. A ring has no
        such side, so all of its targets are harmed.
        """
        if RING in chosen.sides:
            return chosen.targets
        sides = [members for name, members in chosen.sides.items() if name != BRIDGE]
        largest = max(sides, key=chosen.participants.count)
        return tuple(n for n in chosen.targets if n not in set(largest))

    def side_names(self) -> frozenset[str] | None:
        """Return the side names and ``bridge``, or None for ``zones``, which depends on the nodes."""
        if self.shape == "zones":
            return None
        names: Sequence[str] = list(self.sides or ())
        if self.shape is not None:
            names = {
                "thirds": ["a", "b", "c"],
                "minority": ["small", "big"],
                "min_cut": ["small", "big"],
                "majorities_ring": [RING],
            }.get(self.shape, ["a", "b"])
        return frozenset(names) | {BRIDGE}

    def claims(self) -> frozenset[str]:
        """Require evidence that packets are dropped."""
        return frozenset({"cut", "rejected"} if self.reject else {"cut"})


def _side_by_node(sides: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Map each node to the name of its side. Raises ChoiceError if a node is on two sides."""
    side_of: dict[str, str] = {}
    for name, members in sides.items():
        for node in members:
            if node in side_of:
                raise ChoiceError(f"{node} would be on two sides, '{side_of[node]}' and '{name}'")
            side_of[node] = name
    return side_of


def _complete_sides(
    sides: Mapping[str, Sequence[str]],
    bridge: Sequence[str],
    selected_clients: Callable[[Iterable[str]], list[str]],
    pool: Pool,
) -> dict[str, tuple[str, ...]]:
    """Return the final sides of a partition, in which every node of the network has a place.

    ``sides`` may name only one node of a participant, such as a validator without its sentry.
    ``selected_clients`` finds the other nodes, which join the same side unless they already have a place.

    The ``bridge`` nodes, and all nodes that are still left over, form the extra side ``bridge``, which
    reaches every side.
    """
    placed = set(chain(bridge, *sides.values()))
    final_sides = {}
    for name, members in sides.items():
        unplaced_clients = [n for n in selected_clients(members) if n not in placed]
        final_sides[name] = in_order([*members, *unplaced_clients], pool)
        placed.update(final_sides[name])
    left_over = [n for n in pool.names if n not in placed]
    bridge_side = in_order([*bridge, *left_over], pool)
    if bridge_side:
        final_sides[BRIDGE] = bridge_side
    return final_sides


def _sides_by_zone(candidates: Sequence[str], pool: Pool) -> dict[str, list[str]]:
    """Group the nodes by zone. Raises ChoiceError if a node has no zone, or all share one."""
    zone_of = {n.name: n.zone for n in pool.nodes}
    sides: dict[str, list[str]] = {}
    for node in candidates:
        if not zone_of[node]:
            raise ChoiceError(f"cannot partition by zones: {node} has no zone")
        sides.setdefault(zone_of[node], []).append(node)
    if len(sides) < 2:
        raise ChoiceError(f"cannot partition by zones: all nodes are in one zone, {next(iter(sides))}")
    return sides


def _cut_ring(model: NetworkModel, ring: Sequence[Sequence[str]], hit: Hit) -> NetworkModel:
    """Add the cuts of a ring, in which each participant reaches a different majority of the network.

    A participant stays connected only to its nearest neighbours. For example, in a ring of 5, each reaches
    one neighbour on either side, which makes 3 of 5 with itself.

    ``ring`` has the nodes of each participant, in ring order. Only the nodes that ``hit`` includes are
    active, which matters during a gradual onset or heal.
    """
    size = len(ring)
    reach = (size // 2 + 1) // 2  # neighbours on each side: 2 * reach + 1 is the least odd majority
    for i, clients in enumerate(ring):
        active = [n for n in clients if hit.includes(n)]
        if not active:
            continue
        distant_nodes: list[str] = []
        for distance in range(reach + 1, size - reach):
            distant_nodes.extend(ring[(i + distance) % size])
        model = model.with_cut(active, distant_nodes)
        if hit.units is not None:  # only some nodes are active, so cut the reverse direction too
            model = model.with_cut(distant_nodes, active)
    return model
