"""The view that a predicate examines, and the soundness rules that turn its evidence into a finding."""
