"""HTML reports in a real browser (Debian: chromium, chromium-driver)."""
