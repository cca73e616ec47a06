"""Programs of third-party networks: ``python3 -m tests.networks COMMAND``.

build [NAME…]  build or install missing programs (default: all)
list           list the programs and whether each is installed
"""

from __future__ import annotations

import sys

from tests.networks import program_installer


def main(arguments: list[str]) -> int:
    """Run one command and return its exit code."""
    match arguments:
        case ["build", *names] if set(names) <= program_installer.PROGRAMS.keys():
            for name in names or program_installer.PROGRAMS:
                print(f"{name}: {program_installer.get(name)}")
        case ["build", *names]:
            strange = next(n for n in names if n not in program_installer.PROGRAMS)
            raise program_installer.InstallError(
                f"there is no '{strange}' to build, only {', '.join(program_installer.PROGRAMS)}"
            )
        case ["list"]:
            for name in program_installer.PROGRAMS:
                print(f"{name}: {program_installer.find(name) or 'not there'}")
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except program_installer.InstallError as why:
        sys.exit(str(why))
