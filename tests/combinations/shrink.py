"""Removes steps from a failing script for as long as the same statement differs in the same way."""

import time

from .comparison import Mismatch, Servers, compare
from .script import Step


def shrink(servers: Servers, steps: list[Step], mismatch: Mismatch, seconds: float) -> tuple[list[Step], Mismatch]:
    """The steps that must precede the mismatch, as far as they are found within the time, and its final form."""
    deadline = time.monotonic() + seconds
    before, last = steps[: mismatch.position], steps[mismatch.position : mismatch.position + 1]
    length = len(before)
    while length > 1:
        length = max(1, length // 3)
        # From the end, so that a statement goes before the definitions that it needs.
        end = len(before)
        while end > 0 and time.monotonic() < deadline:
            start = max(0, end - length)
            candidate = before[:start] + before[end:]
            found = compare(servers, candidate + last).mismatch
            if found and found.position == len(candidate) and _symptom(found) == _symptom(mismatch):
                before, mismatch = candidate, found
            end = start
    return before, mismatch


def _symptom(mismatch: Mismatch) -> tuple[str | None, str | None]:
    return mismatch.postgres.sqlstate, mismatch.meridian.sqlstate
