"""Active network probes: heartbeats, reachability scans, link measurements and DNS."""
