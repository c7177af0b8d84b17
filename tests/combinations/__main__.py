"""Runs seeds on PostgreSQL 15 and on Meridian. Fails if an answer differs, or if the scripts test too little."""

import argparse
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from .comparison import Servers, cluster_regions, compare
from .generator import generate
from .report import describe, replay_script
from .seeds import parse_seeds
from .shrink import shrink

# The share of statements that may fail on both servers. A single seed can exceed it by chance, so a run may have
# a fixed number of errors more.
ERROR_SHARE_MAX = 0.2
ERRORS_ALWAYS_ALLOWED = 30


@dataclass(frozen=True)
class SeedResult:
    statements: int
    shared_errors: int
    failure: str | None


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="combinations", description=__doc__)
    parser.add_argument("--postgres", required=True, metavar="URL")
    parser.add_argument("--meridian", required=True, metavar="URL", help="its nodes need a region in --locality")
    parser.add_argument("--binary", required=True, help="the program that runs `meridian check`")
    parser.add_argument("--seeds", required=True, type=parse_seeds, help="seeds and ranges, such as 1-300,412")
    parser.add_argument("--out", required=True, type=Path, help="directory for the scripts of mismatches")
    parser.add_argument("--jobs", type=int, default=2, help="seeds that run at once (default: 2)")
    parser.add_argument("--shrink-seconds", type=float, default=30, help="limit for each mismatch (default: 30)")
    return parser.parse_args()


def run_seed(servers: Servers, out: Path, shrink_seconds: float, seed: int) -> SeedResult:
    script = generate(seed)
    outcome = compare(servers, script.steps)
    statements = max(0, outcome.mismatch.position - len(script.setup)) if outcome.mismatch else len(script.work)
    failure = None
    first_error = min(outcome.shared_errors, default=len(script.steps))
    if first_error < len(script.setup):
        failure = f"seed {seed}: both servers refuse the setup\n{script.steps[first_error].sql}"
        failure += f"\n{outcome.shared_errors[first_error]}"
    elif outcome.mismatch:
        path = out / f"seed-{seed}.sql"
        out.mkdir(parents=True, exist_ok=True)
        path.write_text(replay_script(servers, seed, *shrink(servers, script.steps, outcome.mismatch, shrink_seconds)))
        failure = f"seed {seed}: mismatch, replay with {path}\n{describe(outcome.mismatch)}"
    return SeedResult(statements, len(outcome.shared_errors), failure)


def main() -> int:
    arguments = parse_arguments()
    regions = cluster_regions(arguments.meridian)
    if not regions:
        sys.exit("Meridian has no region: start it with --locality region=NAME")
    servers = Servers(arguments.postgres, arguments.meridian, arguments.binary, regions)
    started = time.monotonic()
    statements = errors = failures = 0
    with ProcessPoolExecutor(arguments.jobs) as pool:
        for result in pool.map(partial(run_seed, servers, arguments.out, arguments.shrink_seconds), arguments.seeds):
            statements += result.statements
            errors += result.shared_errors
            if result.failure:
                failures += 1
                print(result.failure, end="\n\n", flush=True)
    print(
        f"{len(arguments.seeds)} seeds in {time.monotonic() - started:.0f} s, {failures} failed; "
        f"{statements} statements, of which {errors} were errors on both servers"
    )
    if errors > ERROR_SHARE_MAX * statements + ERRORS_ALWAYS_ALLOWED:
        sys.exit(f"more than {ERROR_SHARE_MAX:.0%} of the statements were errors, so the scripts test too little")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
