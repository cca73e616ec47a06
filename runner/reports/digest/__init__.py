"""The short account of a run or a gate that the terminal, Markdown, JUnit and HTML reports all show."""
