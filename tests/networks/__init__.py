"""Third-party networks: installation of their programs, and trials of their shipped scenarios.

``python3 -m tests.networks build NAME…`` builds and caches the programs listed in ``program_installer``.
``.ci/run`` judges recorded journals and runs one trial of etcd; ``.ci/full`` runs all trials.
"""
