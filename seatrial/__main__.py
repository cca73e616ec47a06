"""``python -m seatrial``."""

from seatrial import main

if __name__ == "__main__":
    main()
