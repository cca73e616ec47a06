"""Translation of Chaos Mesh manifests into scenarios, for ``seatrial import``. Pure."""
