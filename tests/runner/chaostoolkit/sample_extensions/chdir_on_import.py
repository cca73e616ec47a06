"""An extension that changes the working directory on import."""

import os

os.chdir("/")


def where():
    return os.getcwd()
