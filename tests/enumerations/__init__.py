"""Tests that enumerate a part of PostgreSQL, and compare each item with a running server. `python3 -m enumerations --help` runs them."""
