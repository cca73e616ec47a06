"""Events with the kinds of error and warning line that the nodes logged."""
