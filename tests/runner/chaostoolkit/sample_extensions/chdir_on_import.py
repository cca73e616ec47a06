"""Goes to another folder when it is imported."""

import os

os.chdir("/")


def where():
    return os.getcwd()
