"""The functions behind both the ``seatrial`` package and the command line."""
