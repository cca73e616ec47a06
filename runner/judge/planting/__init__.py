"""Plants a defect into a journal, as if the network had had it. Pure.

The package reads only journal events. It shares no window or selection code with the judge, which it tests.
"""
