"""The base of predicates that judge a set of nodes: target fields and ``share``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Self

from pydantic import Field, model_validator

from faults.fields import Targets
from runner.evidence.decision.targets import refuse_pick
from runner.evidence.findings.share import ShareField, parse_share
from runner.predicates.predicate import Predicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

FactField = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]*$")]


class NodePredicate(Predicate, Targets):
    """A predicate with target fields and ``share``. It defaults to the nodes that should be running."""

    share: ShareField = "all"
    """How many targets must comply: ``all``, ``any``, ``most``, ``none``, a minimum (``80%``, ``3``),
    ``exactly N`` or ``at most N``.
    """

    @model_validator(mode="after")
    def _no_pick(self) -> Self:
        refuse_pick(self)
        return self

    def has_capped_share(self) -> bool:
        """Return whether ``share`` has an upper limit."""
        return parse_share(self.share).is_capped

    def judged(self, view: View) -> tuple[str, ...]:
        """Return the targets to check at this instant."""
        return view.judged(self)
