"""Runs steps on both servers until their answers differ, and then has `meridian check` verify the database."""

import os
import subprocess
from dataclasses import dataclass

from .script import Step, only_meridian
from .session import Answer, Session, connect, fresh_database

# The defaults of a Meridian database.
POSTGRES_OPTIONS = "TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'"
CHECK = only_meridian("SELECT * FROM meridian_check()")
CHECK_TIMEOUT_SECONDS = 300


@dataclass(frozen=True)
class Servers:
    postgres_url: str
    meridian_url: str
    meridian_binary: str
    regions: list[str]

    @property
    def meridian_options(self) -> str:
        primary, *others = (f'"{region}"' for region in self.regions)
        return f"PRIMARY REGION {primary}" + (f" REGIONS {', '.join(others)}" if others else "")

    def meridian_text(self, step: Step) -> str:
        first, last = self.regions[0], self.regions[-1]
        return step.for_meridian.replace(":'region0'", f"'{first}'").replace(":'region1'", f"'{last}'")


@dataclass(frozen=True)
class Mismatch:
    """`position` is the step's index. For the final check it is the number of steps."""

    position: int
    step: Step
    postgres: Answer
    meridian: Answer


@dataclass(frozen=True)
class Outcome:
    """`shared_errors` has the positions and messages of the steps that failed alike on both servers."""

    mismatch: Mismatch | None
    shared_errors: dict[int, str]


def cluster_regions(meridian_url: str) -> list[str]:
    with connect(meridian_url) as connection:
        return sorted(str(row[0]) for row in connection.execute("SHOW REGIONS FROM CLUSTER"))


def compare(servers: Servers, steps: list[Step]) -> Outcome:
    name = f"combinations_{os.getpid()}"
    shared_errors: dict[int, str] = {}
    with (
        fresh_database(servers.postgres_url, name, POSTGRES_OPTIONS) as postgres,
        fresh_database(servers.meridian_url, name, servers.meridian_options) as meridian,
    ):
        for position, step in enumerate(steps):
            expected, actual = _answers(servers, postgres, meridian, step)
            if expected != actual:
                return Outcome(Mismatch(position, step, expected, actual), shared_errors)
            if expected.sqlstate:
                shared_errors[position] = f"{expected.sqlstate} {expected.message}"
        # A shrunk script may end within a transaction.
        meridian.run("ROLLBACK")
        findings = _check(servers, name)
    return Outcome(Mismatch(len(steps), CHECK, Answer(), findings) if findings else None, shared_errors)


def _answers(servers: Servers, postgres: Session, meridian: Session, step: Step) -> tuple[Answer, Answer]:
    actual = meridian.run(servers.meridian_text(step), step.copy_data, step.is_ordered)
    if step.sql is None:
        return (Answer() if actual.sqlstate else actual), actual
    return postgres.run(step.sql, step.copy_data, step.is_ordered), actual


def _check(servers: Servers, database: str) -> Answer | None:
    command = [servers.meridian_binary, "check", "--quiet", "--url", servers.meridian_url, "--database", database]
    result = subprocess.run(command, capture_output=True, text=True, timeout=CHECK_TIMEOUT_SECONDS, check=False)
    if result.returncode == 0:
        return None
    return Answer("meridian check", [(line,) for line in (result.stdout + result.stderr).splitlines()])
