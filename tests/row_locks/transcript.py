"""What the sessions of a script did. Where the servers agree, an outcome is shown once."""

from dataclasses import dataclass

from .script import Script
from .server import Outcome, Waiting

SHOWN_ROWS_MAX = 6


@dataclass(frozen=True)
class Entry:
    title: str
    postgres: Outcome | None = None
    meridian: Outcome | None = None


def describe(script: Script, entries: list[Entry]) -> str:
    thresholds = "low" if script.low_thresholds else "normal"
    lines = [
        f"{script.schema.placement.value}, foreign keys with {script.schema.action}, {script.rows} rows, {thresholds} thresholds",
        *(f"  first, in region {load.region}: {load.sql}" for load in script.loads),
        *(f"  {name} is in region {client.region}, at {client.level}" for name, client in script.clients.items()),
    ]
    for entry in entries:
        lines.append(entry.title)
        if entry.postgres is None or entry.meridian is None:
            continue
        if entry.postgres == entry.meridian:
            lines.append(f"      {_show(entry.postgres, None)}")
        else:
            lines.append(f"      PostgreSQL: {_show(entry.postgres, entry.meridian)}")
            lines.append(f"      Meridian:   {_show(entry.meridian, entry.postgres)}")
    return "\n".join(lines)


def _show(outcome: Outcome, other: Outcome | None) -> str:
    if isinstance(outcome, Waiting):
        return f"waits for {', '.join(sorted(outcome.blockers))}" if outcome.blockers else "waits in a deadlock"
    if outcome.sqlstate:
        return f"error {outcome.sqlstate}: {' '.join(outcome.message.splitlines())}"
    rows = outcome.rows
    label = outcome.tag or ""
    if len(rows) > SHOWN_ROWS_MAX and other is not None and not isinstance(other, Waiting):
        shared = set(other.rows)
        rows = [row for row in rows if row not in shared]
        label += ", only here"
    shown = [f"({', '.join('null' if value is None else value for value in row)})" for row in rows[:SHOWN_ROWS_MAX]]
    return " ".join([label, *shown, *(["…"] if len(rows) > SHOWN_ROWS_MAX else [])])
