"""Networks of others: how to get their programs, and trials of the scenarios that are shipped for them.

``python3 -m tests.networks build NAME…`` makes programs once and keeps them where nodes find them
(``program_installer`` says which there are). ``.ci/run`` has a trial of each network; ``.ci/full`` has all of
them.
"""
