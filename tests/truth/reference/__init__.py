"""The reference checker. It sees the hidden world and imports no product code.

It follows the plain meaning of a scenario. For each expectation and occurrence, it returns true, false,
vacuous (there was nothing to check) or borderline, which accepts any verdict. Borderline cases are
differences near the judge's resolution, recoveries in which a node is silent or stopped by another fault, and
relapses that a later fault may excuse. Under a host stall, liveness is true if it would be without the stall.
``--replay`` prints the first letter of the reference's value at each 0.5 s tick.
"""
