"""Removes steps from a failing script for as long as the same statement differs in the same way."""

import time
from dataclasses import replace

from .comparison import Result, compare
from .databases import Database
from .script import Script
from .server import Waiting, error_of


def shrink(databases: tuple[Database, Database], script: Script, result: Result, seconds: float) -> Result:
    """The result of the shortest script that is found within the time."""
    deadline = time.monotonic() + seconds
    length = len(script.steps)
    while length > 1:
        length = max(1, length // 3)
        end = len(script.steps)
        while end > 0 and time.monotonic() < deadline:
            start = max(0, end - length)
            candidate = replace(script, steps=script.steps[:start] + script.steps[end:])
            found = compare(databases, candidate)
            if found.has_mismatch and _symptom(found) == _symptom(result):
                script, result = candidate, found
            end = start
    return result


def _symptom(result: Result) -> tuple[object, ...]:
    last = result.entries[-1]
    outcomes = [outcome for outcome in (last.postgres, last.meridian) if outcome]
    return last.title, *((isinstance(outcome, Waiting), error_of(outcome)) for outcome in outcomes)
