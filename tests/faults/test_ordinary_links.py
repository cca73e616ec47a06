"""Which traffic shaping leaves a link ordinary."""

import pytest

from faults.conditions.links import LinkCondition as Link

FAR = Link(delay_s=0.3, rate_bit_s=1e6)


@pytest.mark.parametrize(
    ("faults", "baseline", "is_ordinary"),
    [
        (Link(delay_s=0.25, loss=0.05), Link(), True),
        (Link(delay_s=0.15, jitter_s=0.1, duplicate=0.5, reorder=0.5, rate_bit_s=1e8), Link(), True),
        (Link(delay_s=0.251), Link(), False),
        (Link(delay_s=0.15) | Link(delay_s=0.15), Link(), False),
        (Link(loss=0.03) | Link(corrupt=0.03), Link(), False),
        (Link(rate_bit_s=1e7), Link(), False),
        (Link(at_ports=(((7000,), Link(delay_s=1.0)),)), Link(), False),
        (Link(delay_s=0.05), Link(delay_s=0.2), True),
        (Link(delay_s=0.1), Link(delay_s=0.2), False),
        (Link(loss=0.02), FAR, True),
        (Link(delay_s=0.01), FAR, False),
    ],
)
def test_faults_add_up_with_each_other_and_with_the_baseline(faults, baseline, is_ordinary):
    assert (baseline | faults).is_ordinary(baseline) == is_ordinary
