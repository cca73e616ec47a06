"""The predicates of the standard checks. They need no figures from the user, and no scenario names them."""
