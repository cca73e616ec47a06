"""The client program of the preset ``spacemesh``. All modules but ``layout`` need the extra ``spacemesh``."""
