#!/usr/bin/env python3
"""Dumps the database that PostgreSQL 15's regression files leave behind, loads the dump, and compares the dumps of the copies with it.

SOURCE and POSTGRESQL are URLs of superusers, without a database. The script replaces the databases `regression` on SOURCE and
`regression_copy` on both, and creates roles. psql, pg_dump and pg_dumpall of release 15 must be first on PATH.

Dumps are compared entry by entry, and then in the order of their entries. An error while loading is a difference of its entry. The
exit code is 1 if a difference is not in the list of accepted ones, or if a listed one does not occur.

The comparison ignores the server's version, the order of rows, and the order of an inheritance child's columns, which a copy takes from
its parents. With one PostgreSQL as both servers, nothing else differs.
"""

import argparse
import bisect
import difflib
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ACCEPTED = Path(__file__).resolve().parent / "dump-differences.txt"
DATABASE, COPY = "regression", "regression_copy"
STATEMENT_SECONDS_MAX = 20
PROGRAM_SECONDS_MAX = 900
HEADER = re.compile(r"-- (?:Data for )?Name: (?P<name>.*); Type: (?P<type>.*); Schema: (?P<schema>.*); Owner: .*")
PREAMBLE, ORDER = "(preamble)", "(order of entries)"

Entries = dict[str, list[str]]


def run(*command: str | Path, env: dict[str, str] | None = None) -> str:
    """Runs a program that must succeed, and returns its output and messages."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=env, timeout=PROGRAM_SECONDS_MAX)
    output = done.stdout.decode(errors="replace")
    if done.returncode:
        sys.exit(f"{command[0]} failed:\n{output[-2000:]}")
    return output


def create_database(server: str, name: str) -> str:
    drop, create = f"DROP DATABASE IF EXISTS {name}", f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'"
    run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", f"{server}/postgres", "-c", drop, "-c", create)
    return f"{server}/{name}"


def run_schedule(server: str, files: Path, logs: Path) -> None:
    """Runs all files in one database, as pg_regress does. Statements may fail, but a lost connection ends the test."""
    url = create_database(server, DATABASE)
    schedule = (files / "parallel_schedule").read_text().splitlines()
    logs.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as build:
        # The server writes files here, and may run as another user.
        os.mkdir(f"{build}/results")
        for directory in (build, f"{build}/results"):
            os.chmod(directory, 0o777)
        env = os.environ | {
            "PGTZ": "PST8PDT",
            "PGDATESTYLE": "Postgres, MDY",
            "PGOPTIONS": f"-c intervalstyle=postgres_verbose -c statement_timeout={STATEMENT_SECONDS_MAX}s",
            "PG_ABS_SRCDIR": str(files),
            "PG_ABS_BUILDDIR": build,
            "PG_LIBDIR": "/nonexistent",
            "PG_DLSUFFIX": ".so",
        }
        for name in [name for line in schedule if line.startswith("test:") for name in line.split()[1:]]:
            (logs / f"{name}.out").write_text(run("psql", "-Xaq", url, "-f", files / f"sql/{name}.sql", env=env))


def dump(url: str, file: Path) -> list[str]:
    run("pg_dump", "--restrict-key=regression", "--file", file, url)
    return file.read_bytes().decode(errors="backslashreplace").split("\n")


def entry_starts(lines: list[str]) -> list[tuple[int, str]]:
    headers = [(at, header) for at, line in enumerate(lines) if (header := HEADER.fullmatch(line))]
    return [(0, PREAMBLE)] + [(at, "{type} {schema}.{name}".format_map(header.groupdict())) for at, header in headers]


def sort_column_definitions(text: list[str]) -> list[str]:
    first = next(at for at, line in enumerate(text) if line.startswith("CREATE ")) + 1
    last = text.index(")")
    return text[:first] + sorted(line.removesuffix(",") for line in text[first:last]) + text[last:]


def sort_rows(text: list[str], also_columns: bool) -> list[str]:
    copy = next(at for at, line in enumerate(text) if line.endswith(" FROM stdin;"))
    end = text.index("\\.")
    command, rows = text[copy], text[copy + 1 : end]
    if also_columns and (parts := re.fullmatch(r"(.*?) \((.*)\) FROM stdin;", command)):
        columns = parts[2].split(", ")
        command = f"{parts[1]} ({', '.join(sorted(columns))}) FROM stdin;"
        rows = ["\t".join(value for _, value in sorted(zip(columns, row.split("\t"), strict=True))) for row in rows]
    return text[:copy] + [command] + sorted(rows) + text[end:]


def entries(lines: list[str]) -> Entries:
    """The text of each entry, without what PostgreSQL itself changes in a copy."""
    starts = entry_starts(lines)
    found: Entries = {}
    children = set()
    for (start, name), end in zip(starts, [at for at, _ in starts[1:]] + [len(lines)], strict=True):
        text = lines[start:end]
        if name == PREAMBLE:
            text = [line for line in text if not line.startswith("-- Dumped from database version")]
        elif name.startswith("TABLE DATA "):
            text = sort_rows(text, also_columns=name.removeprefix("TABLE DATA ") in children)
        elif name.startswith("TABLE ") and any(line.startswith("INHERITS (") for line in text):
            children.add(name.removeprefix("TABLE "))
            text = sort_column_definitions(text)
        found.setdefault(name, []).extend(text)
    return found


def load(url: str, file: Path, lines: list[str]) -> Entries:
    """Loads the dump `file`, whose text is `lines`, and returns the errors of each entry."""
    starts = entry_starts(lines)
    errors: Entries = {}
    for line, message in re.findall(r"(?m)^psql:.*?:(\d+): ((?:ERROR|error):.*)", run("psql", "-Xq", url, "-f", file)):
        _, name = starts[bisect.bisect_left(starts, int(line), key=lambda start: start[0]) - 1]
        errors.setdefault(name, []).append(message)
    return errors


def changed_lines(first: list[str], second: list[str]) -> list[str]:
    return [] if first == second else list(difflib.unified_diff(first, second, lineterm="", n=1))[2:]


def compare(first: Entries, second: Entries, errors: Entries) -> Entries:
    found = {}
    for name in first | second:
        changes = changed_lines(first.get(name, []), second[name]) if name in second else ["missing from the second dump"]
        found[name] = errors.get(name, []) + changes
    found[ORDER] = changed_lines([name for name in first if name in second], [name for name in second if name in first])
    return {name: lines for name, lines in found.items() if lines}


def read_accepted(file: Path) -> set[tuple[str, str]]:
    """{(copy, entry)}"""
    lines = [line.split(": ", 1) for line in file.read_text().splitlines() if line and not line.startswith("#")]
    return {(copy, entry) for copies, entry in lines for copy in copies.split()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("source", metavar="SOURCE")
    parser.add_argument("postgresql", metavar="POSTGRESQL")
    parser.add_argument("--src", type=Path, help="src/test/regress of 15.20. Without it, the database of an earlier run is dumped")
    parser.add_argument("--out", type=Path, required=True, help="directory for the dumps and their differences")
    parser.add_argument("--accepted", type=Path, default=ACCEPTED, help="the list of accepted differences")
    options = parser.parse_args()
    out: Path = options.out
    out.mkdir(parents=True, exist_ok=True)
    if options.src:
        run_schedule(options.source, options.src.resolve(), out / "files")
    lines = dump(f"{options.source}/{DATABASE}", out / "first.sql")
    first = entries(lines)
    copies = {"postgresql": options.postgresql}
    if options.source != options.postgresql:
        copies["meridian"] = options.source
        run("pg_dumpall", "--roles-only", "--dbname", options.source, "--file", out / "roles.sql")
        run("psql", "-Xq", f"{options.postgresql}/postgres", "-f", out / "roles.sql")  # Roles that exist already give errors.

    found = set()
    for copy, server in copies.items():
        url = create_database(server, COPY)
        errors = load(url, out / "first.sql", lines)
        differences = compare(first, entries(dump(url, out / f"{copy}.sql")), errors)
        (out / f"{copy}.diff").write_text("".join(f"=== {name}\n" + "\n".join(text) + "\n" for name, text in differences.items()))
        print(f"{copy}: {len(differences)} of {len(first)} entries differ, {len(errors)} of them with errors ({out / copy}.diff)")
        found |= {(copy, name) for name in differences}

    accepted = read_accepted(options.accepted)
    for title, pairs in (("not accepted", found - accepted), ("accepted, but does not occur", accepted - found)):
        for copy, name in sorted(pairs):
            print(f"{title}: {copy}: {name}")
    sys.exit(0 if found == accepted else 1)


main()
