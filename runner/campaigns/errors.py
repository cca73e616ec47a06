"""The error for a campaign that cannot start as requested."""


class SetupError(Exception):
    """A campaign's options or files are invalid. ``problems`` lists details, each with its position."""

    def __init__(self, message: str, problems: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.problems = problems
