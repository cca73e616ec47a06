"""The right results of a script. None means that either verdict is right. Uses no product code."""
