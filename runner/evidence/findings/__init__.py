"""The values that predicates and the judge exchange: evidence, findings, shares and time intervals."""
