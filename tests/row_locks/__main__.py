"""Runs seeds on PostgreSQL 15 and on Meridian. Fails if the servers differ, or if the scripts test too little."""

import argparse
import sys
import time
from collections import Counter, defaultdict
from concurrent.futures import ProcessPoolExecutor, as_completed

from combinations.seeds import parse_seeds

from .comparison import compare
from .databases import Addresses, create_databases
from .generator import generate
from .schema import REGIONS, Schema
from .script import Script
from .shrink import shrink
from .transcript import describe

# Limits for shares of the statements. A few seeds can pass them by chance, so they apply only to longer runs.
WAITS_SHARE_MIN = 0.05
ERRORS_SHARE_MAX = 0.3
ACCEPTED_SHARE_MAX = 0.05
JUDGED_STATEMENTS_MIN = 500


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="row_locks", description=__doc__)
    parser.add_argument("--postgres", required=True, metavar="URL")
    parser.add_argument("--meridian", required=True, nargs=len(REGIONS), metavar="URL", help=f"nodes in the regions {', '.join(REGIONS)}")
    parser.add_argument(
        "--thresholds", required=True, choices=["normal", "low"], help="those of the cluster; seeds that draw the others are left out"
    )
    parser.add_argument("--seeds", required=True, type=parse_seeds, help="seeds and ranges, such as 1-300,412")
    parser.add_argument("--jobs", type=int, default=4, help="seeds that run at once (default: 4)")
    parser.add_argument("--shrink-seconds", type=float, default=30, help="limit for each mismatch (default: 30)")
    return parser.parse_args()


def run_scripts(addresses: Addresses, shrink_seconds: float, scripts: list[Script]) -> tuple[Counter[str], list[str]]:
    """Runs scripts that have one schema. Returns their counts, and the accounts of their mismatches."""
    counts: Counter[str] = Counter()
    failures = []
    with create_databases(addresses, scripts[0].schema) as databases:
        # Large tables come last, so that their rows need not be deleted.
        for script in sorted(scripts, key=lambda script: script.rows):
            try:
                result = compare(databases, script)
                counts += result.counts
                if result.has_mismatch:
                    failures.append(f"seed {script.seed}: {describe(script, shrink(databases, script, result, shrink_seconds).entries)}")
            except Exception as error:
                error.add_note(f"in seed {script.seed}")
                raise
    return counts, failures


def tests_too_little(counts: Counter[str]) -> bool:
    statements = counts["statements"]
    accepted = sum(count for name, count in counts.items() if name.startswith("accepted"))
    return statements >= JUDGED_STATEMENTS_MIN and (
        counts["waits"] < WAITS_SHARE_MIN * statements
        or counts["errors"] > ERRORS_SHARE_MAX * statements
        or accepted > ACCEPTED_SHARE_MAX * statements
    )


def main() -> int:
    arguments = parse_arguments()
    addresses = Addresses(arguments.postgres, dict(zip(REGIONS, arguments.meridian, strict=True)))
    scripts = [script for script in map(generate, arguments.seeds) if script.low_thresholds == (arguments.thresholds == "low")]
    by_schema: dict[Schema, list[Script]] = defaultdict(list)
    for script in scripts:
        by_schema[script.schema].append(script)
    started = time.monotonic()
    totals: Counter[str] = Counter()
    failures = 0
    with ProcessPoolExecutor(arguments.jobs) as pool:
        for done in as_completed(pool.submit(run_scripts, addresses, arguments.shrink_seconds, group) for group in by_schema.values()):
            counts, accounts = done.result()
            totals += counts
            failures += len(accounts)
            for account in accounts:
                print(account, end="\n\n", flush=True)
    print(f"{len(scripts)} seeds with {arguments.thresholds} thresholds in {time.monotonic() - started:.0f} s, {failures} failed")
    for name, count in totals.most_common():
        print(f"{count:8} {name}")
    if tests_too_little(totals):
        sys.exit("too few statements waited, or too many failed or differed, so the scripts test too little")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
