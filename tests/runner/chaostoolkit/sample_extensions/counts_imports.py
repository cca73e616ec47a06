"""An extension that records each time it is imported."""

import os

with open(os.environ["IMPORTS"], "a") as note:
    note.write("i")


def parent():
    return os.getppid()
