"""Operations on the data directories of local nodes that are down."""
