"""A module that prints when it is imported."""

import os

os.write(1, b"imported\n")


def answer():
    return 1
