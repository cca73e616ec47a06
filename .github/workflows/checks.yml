# The checkers and the quick tests. The other stages of .ci/run need root on Debian.
name: Checks

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: constraints.txt
      - name: Allow user namespaces, which a trial needs
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: python3 -m venv .venv && .venv/bin/pip install -q -c constraints.txt -e '.[dev]'
      - name: Checkers
        if: matrix.python == '3.14'
        run: |
          .venv/bin/ruff check .
          .venv/bin/ruff format --check .
          .venv/bin/mypy
          .venv/bin/lint-imports
      - name: Quick tests
        run: .venv/bin/pytest -q
