"""Creates audit triggers. A firing becomes a notice or a row of `audit`, and both are compared as multisets."""

from random import Random

from .rows import visible_columns
from .schema import Layout, Table
from .script import Step

CREATE_AUDIT = Step("CREATE TABLE audit (entry text)")
READ_AUDIT = Step("DELETE FROM audit RETURNING entry")

EVENTS = ["INSERT OR UPDATE OR DELETE"] * 3 + ["UPDATE OR DELETE", "DELETE", "UPDATE", "UPDATE OF qty, id"]
TRANSITIONS = {
    "INSERT": ["new"],
    "UPDATE": ["old", "new"],
    "DELETE": ["old"],
}


def create_triggers(rng: Random, table: Table, writes_audit: bool) -> list[Step]:
    steps = []
    for number in range(rng.choice([0, 1, 1, 2, 3])):
        name = f"{table.name}_trigger{number}"
        table.trigger_functions.append(name)
        make = rng.choice([_row_trigger] * 4 + [_statement_trigger, _transition_trigger])
        clause, details, ending = make(rng, table)
        entry = f"concat_ws(' ', TG_NAME, TG_TABLE_NAME, TG_OP{details})"
        record = f"INSERT INTO audit VALUES ({entry})" if writes_audit else f"RAISE NOTICE 'fired %', {entry}"
        body = f"BEGIN {record}; {ending}; END"
        steps.append(Step(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ {body} $$"))
        steps.append(Step(f"CREATE TRIGGER {name} {clause} EXECUTE FUNCTION {name}()"))
    return steps


# Each of the following returns the clauses of CREATE TRIGGER, the details to record, and the end of the function.


def _row_trigger(rng: Random, table: Table) -> tuple[str, str, str]:
    timing, events = rng.choice(["BEFORE", "AFTER", "AFTER"]), rng.choice(EVENTS)
    target = table.name + ("_heir" if table.layout is Layout.INHERITED and rng.random() < 0.3 else "")
    condition = " WHEN (OLD.qty IS DISTINCT FROM NEW.qty)" if events == "UPDATE" and rng.random() < 0.5 else ""
    details = "".join(f", ROW({visible_columns(table, row)})" for row in ("OLD", "NEW"))
    ending = "RETURN NULL"
    if timing == "BEFORE":
        # Generated columns are undefined in NEW until the BEFORE triggers have run.
        details = details.replace(", NEW.twice", "")
        change = rng.choice(["", "", "NEW.qty := NEW.qty + 1; "])
        ending = f"IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; {change}RETURN NEW"
    return f"{timing} {events} ON {target} FOR EACH ROW{condition}", details, ending


def _statement_trigger(rng: Random, table: Table) -> tuple[str, str, str]:
    timing = rng.choice(["BEFORE", "AFTER"])
    events = rng.choice(EVENTS)
    # PostgreSQL drops a pending firing for UPDATE OF when a cascade updates other columns of the same table.
    if table.refers_to_itself and events.startswith("UPDATE OF"):
        events = "UPDATE"
    return f"{timing} {events} ON {table.name} FOR EACH STATEMENT", "", "RETURN NULL"


def _transition_trigger(rng: Random, table: Table) -> tuple[str, str, str]:
    event = rng.choice(list(TRANSITIONS))
    names = " ".join(f"{side.upper()} TABLE AS {side}_rows" for side in TRANSITIONS[event])
    summary = "count(*), sum(n), sum(qty)" + (", sum(length(body))" if table.has_body else "")
    details = "".join(f", (SELECT ROW({summary})::text FROM {side}_rows)" for side in TRANSITIONS[event])
    return f"AFTER {event} ON {table.name} REFERENCING {names} FOR EACH STATEMENT", details, "RETURN NULL"
