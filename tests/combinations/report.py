"""Describes a mismatch for a reader, and writes its steps as a script that psql can run on either server."""

from collections import Counter
from collections.abc import Sequence

from .comparison import POSTGRES_OPTIONS, Mismatch, Servers
from .script import Step
from .session import Answer, Row

SHOWN_LINES_MAX = 6
SHOWN_CHARACTERS_MAX = 900


def describe(mismatch: Mismatch) -> str:
    lines = [
        mismatch.step.for_meridian,
        *_describe_answer("PostgreSQL", mismatch.postgres, mismatch.meridian),
        *_describe_answer("Meridian", mismatch.meridian, mismatch.postgres),
    ]
    return "\n".join(line if len(line) <= SHOWN_CHARACTERS_MAX else f"{line[:SHOWN_CHARACTERS_MAX]}…" for line in lines)


def _describe_answer(server: str, answer: Answer, other: Answer) -> list[str]:
    if answer.sqlstate:
        return [f"{server}: error {answer.sqlstate}: {' '.join(answer.message.splitlines())}"]
    lines = [f"{server}: {answer.tag or 'success'}, {len(answer.rows)} rows, {len(answer.firings)} trigger notices"]
    if answer.rows != other.rows and Counter(answer.rows) == Counter(other.rows):
        first = next(index for index, row in enumerate(answer.rows) if row != other.rows[index])
        return [*lines, f"  in another order; row {first + 1} is {answer.rows[first]}"]
    return lines + _surplus(answer.rows, other.rows) + _surplus(answer.firings, other.firings)


def _surplus(ours: Sequence[Row | str], theirs: Sequence[Row | str]) -> list[str]:
    surplus = Counter(ours) - Counter(theirs)
    lines = [f"  {count} more of {item}" for item, count in surplus.items()]
    hidden = len(lines) - SHOWN_LINES_MAX
    return lines[:SHOWN_LINES_MAX] + ([f"  and {hidden} others"] if hidden > 0 else [])


def replay_script(servers: Servers, seed: int, before: list[Step], mismatch: Mismatch) -> str:
    create = "CREATE DATABASE combinations_replay"
    lines = [
        f"-- Seed {seed}. Run with `psql -f FILE` on PostgreSQL, and with `psql -v meridian=1 -f FILE` on Meridian.",
        _psql_text(servers, Step(f"{create} {POSTGRES_OPTIONS}", f"{create} {servers.meridian_options}")),
        "\\set origin :DBNAME",
        "\\connect combinations_replay",
        *(_psql_text(servers, step) for step in [*before, mismatch.step]),
        *(f"-- {line}" for line in describe(mismatch).splitlines()[1:]),
        "\\connect :origin",
        "DROP DATABASE combinations_replay;",
    ]
    return "\n".join(lines) + "\n"


def _psql_text(servers: Servers, step: Step) -> str:
    if step.copy_data is not None:
        return f"{step.sql};\n{step.copy_data}\\."
    if step.meridian_sql is None:
        return f"{step.sql};"
    otherwise = f"\\else\n{step.sql};\n" if step.sql else ""
    return f"\\if :{{?meridian}}\n{servers.meridian_text(step)};\n{otherwise}\\endif"
