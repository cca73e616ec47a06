"""What a run must show: expectations, standard checks and waivers."""
