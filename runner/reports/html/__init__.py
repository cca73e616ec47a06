"""HTML reports: one self-contained file per run, gate or sweep.

Time series come from the journal (``time_series``) and conclusions from the verdict. Static text is in
``templates`` and interactive behaviour in ``page.js``. This package judges nothing.
"""

FILE = "report.html"
"""The report's file name in each directory."""
