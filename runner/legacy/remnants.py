"""Single definitions whose modules no longer use them."""

from runner.campaigns.model import Gate, GateTrial, Series
from runner.campaigns.scheduler import early_end
from runner.engine.run import RunOptions
from runner.engine.trial_request import flags_of
from runner.records.events.nodes import LifeEvent
from runner.records.events.union import kinds

SPARE_S = 1.5
LIFECYCLE_EVENTS = kinds(LifeEvent)


def early_end_options(gate: Gate, series: Series, trial: GateTrial) -> list[str]:
    """Return ``early_end`` as flags."""
    return flags_of(RunOptions(early=early_end(gate, series, trial)))
