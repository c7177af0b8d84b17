"""Compares Meridian with PostgreSQL 15. The exit code is 1 unless `known/TEST.txt` lists exactly the items that differ.

Both URLs are those of a superuser `root` at a private server. A test creates a database, and may create roles.
"""

import argparse
import sys

from . import catalogs, functions, known, places

TESTS = {"functions": functions.compare, "catalogs": catalogs.compare, "places": places.compare}

parser = argparse.ArgumentParser(prog="python3 -m enumerations", description=__doc__)
parser.add_argument("test", choices=TESTS)
parser.add_argument("--postgres", required=True, metavar="URL")
parser.add_argument("--meridian", required=True, metavar="URL")
parser.add_argument("--record-18", metavar="URL", help="first record the answers of this PostgreSQL 18 for its new functions")
parser.add_argument("--examples", type=int, default=2, help="the number of examples to print for each item")
options = parser.parse_args()
if options.record_18:
    functions.record(options.postgres, options.record_18)
sys.exit(not known.report(options.test, *TESTS[options.test](options.postgres, options.meridian), options.examples))
