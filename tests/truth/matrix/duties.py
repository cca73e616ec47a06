"""What a node owes in each state, read from the manual. Uses no product code."""

from __future__ import annotations

OWES, EXEMPT, FAILS, OPEN = "+", ".", "x", "?"
"""
``OWES``: a healthy node meets the condition, and a defect at it is a violation.
``EXEMPT``: the node is not checked, or cannot show the defect. It must not spoil a healthy run.
``FAILS``: even a healthy node fails the condition, and nothing excuses it. Other cells leave it out.
``OPEN``: like ``FAILS``, but the manual does not say whether the state excuses it.
"""

_TABLE = """
           running waiting removed left stopped stopping starting joining replay wiped cut_off impaired alone
respond    +       .       .       .    .       .        .        .       +      +     +       +        +
be_present +       ?       x       x    x       ?        x        x       x      x     +       +        +
connect    +       .       .       .    .       .        .        .       +      +     x       +        +
mesh       +       .       .       .    .       .        .        .       +      +     ?       +        +
keep_up    +       .       .       .    .       .        .        .       ?      ?     x       +        ?
advance    +       .       .       .    .       .        .        .       +      +     x       +        ?
rest       .       .       .       .    .       .        .        .       ?      ?     .       .        .
receive    +       .       .       .    .       .        .        .       +      +     x       +        ?
serve      +       .       .       .    .       .        .        .       ?      ?     ?       +        ?
follow     +       .       .       .    .       .        .        .       ?      ?     .       +        .
stay_safe  +       .       .       .    .       +        .        .       +      +     +       +        +
stay_high  +       .       .       .    .       +        .        .       x      .     +       +        +
stay_put   +       .       .       .    .       .        .        .       ?      ?     +       +        +
survive    +       .       .       +    .       .        +        +       +      +     +       +        +
stay_quiet +       .       .       +    .       +        +        +       +      +     +       +        +
keep_data  +       +       .       .    +       +        +        +       +      +     +       +        +
work       .       .       .       .    .       .        .        .       .      .     .       .        .
"""
"""``work`` is owed by the network as a whole, so no single node has the defect."""

STATES, *_ROWS = (line.split() for line in _TABLE.strip().splitlines())
TABLE = {duty: dict(zip(STATES, codes, strict=True)) for duty, *codes in _ROWS}
