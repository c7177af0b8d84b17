"""Makes keys and indexes hash-sharded on Meridian, which no answer may show."""

import re
from dataclasses import replace
from random import Random

from .schema import Table
from .script import Step

# Lower seeds keep their scripts, which also run on releases without sharding.
FIRST_SEED = 1000


def shard(rng: Random, table: Table, setup: list[Step], work: list[Step]) -> list[Step]:
    """`setup` with some keys and indexes of the table sharded, if it never gets a layout that forbids that."""
    names_table = re.compile(rf"((CREATE|ALTER) TABLE|CREATE (UNIQUE )?INDEX ON) {table.name} ")
    definitions = " ".join(step.for_meridian for step in setup + work if names_table.match(step.for_meridian))
    if re.search("PARTITION BY|REGIONAL BY ROW|colocate_by", definitions):
        return setup
    return [_sharded(rng, step) if names_table.match(step.for_meridian) and rng.random() < 0.8 else step for step in setup]


def _sharded(rng: Random, step: Step) -> Step:
    parameter = f" WITH (bucket_count = {rng.choice([2, 3, 16])})"
    sql = step.for_meridian
    if sql.startswith("CREATE TABLE"):
        sql = re.sub(r"PRIMARY KEY \([^)]*\)", rf"\g<0> USING HASH{parameter}", sql)
    elif " ADD UNIQUE " in sql or (" INDEX ON " in sql and " USING " not in sql):
        head, keyword, predicate = sql.partition(" WHERE ")
        sql = head + parameter + keyword + predicate
    return replace(step, meridian_sql=sql)
