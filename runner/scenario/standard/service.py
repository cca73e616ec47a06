"""The standard checks on workloads and availability."""

from __future__ import annotations

from collections.abc import Iterator

from faults.fields import Duration
from runner.predicates.chain.progress import Progress
from runner.predicates.service.linearizable import Linearizable
from runner.predicates.service.workload import NoStaleRead, NothingLost, NothingTwice
from runner.predicates.standard.availability import AvailableInFaults
from runner.predicates.standard.recovery import EachServes
from runner.predicates.standard.step_waivers import NothingElseLost, NothingElseTwice, OtherwiseLinearizable
from runner.records.standard_checks import NotChecked
from runner.scenario.checks.waivers import dated_waivers, is_lasting, remaining, waivers_of
from runner.scenario.model import Named, Scenario
from runner.scenario.standard.conditions import (
    Condition,
    named,
    on_fact,
    stood_still,
)
from runner.scenario.standard.deadline import deadline_of
from runner.workload.config import Workload

SERVED_SHARE = 0.75


def serves(scenario: Scenario) -> Iterator[Condition]:
    """Require service from each recipient of each workload.

    Each node is judged by its last ten requests or more. A recovery does not wait for that many if no request
    fails for about 5 s, in which the workload sends at least ten, and one more to each node. At one write a
    second, four nodes thus need 15 s. So few requests can miss a node that fails only some of them, until
    ``seatrial run`` watches the last recovery, or the long trial its network.
    """
    for load in scenario.workload:
        yield named(EachServes(load=load.name, each=True, share=f"{SERVED_SHARE:.0%}", latency=load.timeout))


def nothing_lost(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads that are read back."""
    steps = _waived_steps(scenario, "nothing_lost")
    for name in (load.name for load in _appending(scenario) if load.find):
        yield named(NothingElseLost(load=name, steps=steps) if steps else NothingLost(load=name))


def nothing_twice(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads whose read-back can count."""
    steps = _waived_steps(scenario, "nothing_twice")
    for load in _appending(scenario):
        if load.find and (load.find.by_height or load.find.counts):
            name = load.name
            yield named(NothingElseTwice(load=name, steps=steps) if steps else NothingTwice(load=name))


def no_stale_read(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads that read their own writes."""
    return (named(NoStaleRead(load=load.name)) for load in _appending(scenario) if load.read)


def linearizable(scenario: Scenario) -> Iterator[Condition]:
    """Check the register workloads."""
    steps = _waived_steps(scenario, "linearizable")
    for name in (load.name for load in scenario.workload if load.register):
        yield named(OtherwiseLinearizable(load=name, steps=steps) if steps else Linearizable(load=name))


def _waived_steps(scenario: Scenario, check: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(step for waiver in dated_waivers(scenario, check) for step in waiver.steps))


def _appending(scenario: Scenario) -> Iterator[Workload]:
    return (load for load in scenario.workload if not load.register)


def available(scenario: Scenario) -> Iterator[Condition]:
    """Require the workloads, and the most final fact that has to rise, of a healthy quorum.

    The quorum follows the nodes' [voting power](../roles.md#voting-power). A quorum that is still recovering
    from an earlier fault gets the whole deadline instead of the failover limit. Under ``interrupt_start``,
    the limit counts from each kill.

    ### Open outages

    A usual pause between blocks, or between batches of acknowledgements, is no outage. A longer one may still
    be open when its fault is due to end:

    - If the fault's ``for`` is in failovers, the fault continues until the quorum works again, or the outage
      has passed the limit.
    - With any other duration, the fault ends on time. The verdict says that availability was not shown, and
      does not print ``quorum available``.

    If a target restarts under a fault in failovers, the fault continues for half a limit after that start-up,
    which lasts until the node is ready and responds. Some healthy nodes, such as etcd's, do neither without
    peers. So a fault is extended by at most one deadline or two limits, whichever is longer, and the verdict
    then lists the start-up as not checked. Such a silence does not count towards the gaps that a standard
    check allows.

    Any fault ends on time if it rolls, flaps or heals gradually, or if another step with a fixed time is due.

    ### Ordinary links

    A link fault excuses no outage as long as each direction of the link stays *ordinary*:

    - ``delay`` plus ``jitter`` is at most 250 ms.
    - ``loss`` and ``corrupt`` together are at most 5%.
    - ``rate`` is at least 100 Mbit/s.
    - ``duplicate`` and ``reorder`` may have any value.

    Overlapping faults and the network's own ``links`` add up. A setting that the faults leave as the network
    has it is always ordinary. A quorum on such links must work within the failover limit. On worse links, an
    outage is [not checked](#causes-of-not-checked).
    """
    network, deadline = scenario.network, deadline_of(scenario)
    rising = (check for fact in ("finalized", "height") for check in on_fact(scenario, Progress, fact))
    lasting = [waiver for waiver in waivers_of(scenario) if is_lasting(waiver)]
    owed = remaining((check for check in rising if isinstance(check, Named)), lasting, network)
    fact = vars(owed[0].predicate)["fact"] if owed and not scenario.derived.idle else None
    if not network.has_quorum:
        yield NotChecked("available", "the network declares no 'quorum'")
    elif fact or scenario.workload:
        limit, within = Duration(deadline.outage_s), Duration(deadline.seconds)
        yield named(AvailableInFaults(fact=fact, within=limit, deadline=within))
    elif owed:
        yield stood_still(network, "available")
    else:
        yield NotChecked("available", "there is no workload, and no fact that has to rise")
