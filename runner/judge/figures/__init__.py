"""The measurements in a verdict. None of them decides a result."""
