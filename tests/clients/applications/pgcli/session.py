"""Sends input to pgcli's evaluator and completer, as its prompt does."""

import os
import threading

from pgcli.completion_refresher import CompletionRefresher
from pgcli.main import PGCli
from prompt_toolkit.document import Document

from steps import finish, same, step

cli = PGCli()
cli.connect_uri(os.environ["DATABASE_URL"])

OUTPUTS = {
    "SELECT * FROM revenue ORDER BY name": "165.00",
    r"\d": "orders_id_seq",
    r"\d+ customers": "trim_name BEFORE INSERT OR UPDATE",
    r"\d orders": "WHERE state = 'open'::order_state",
    r"\d+ revenue": "GROUP BY c.name",
    r"\d orders_open": "placed_at",
    r"\d orders_id_seq": "last_value",
    r"\dt+": "People who order",
    r"\di+": "customers_email_key",
    r"\dm": "daily",
    r"\dv": "revenue",
    r"\ds": "customers_id_seq",
    r"\df+ with_tax": "rate numeric DEFAULT 0.2",
    r"\sf with_tax": "IMMUTABLE",
    r"\dT+": "paid",
    r"\dD+": "CHECK (VALUE ~~ '%@%'::text)",
    r"\dn+": "pg_database_owner",
    r"\du+": "app",
    r"\dp": "customers",
    r"\ddp": "Access privileges",
    r"\db": "pg_default",
    r"\dx": "plpgsql",
    r"\dF": "english",
    r"\dE": "Owner",
    r"\l+": "UTF8",
    r"\copy customers TO 'customers.csv' CSV": "",
}
for command, wanted in OUTPUTS.items():

    @step(command)
    def _(command=command, wanted=wanted):
        lines, query = cli._evaluate_command(command)
        output = "\n".join(lines)
        assert query.successful and wanted in output, output


@step("complete names and joins")
def _():
    completers, refreshed = [], threading.Event()
    CompletionRefresher().refresh(cli.pgexecute, cli.pgspecial, [completers.append, lambda _: refreshed.set()], settings=cli.settings)
    assert refreshed.wait(60)

    def complete(text):
        return [completion.text for completion in completers[0].get_completions(Document(text), None)]

    same(complete("SELECT * FROM orders o WHERE o.pla"), ["placed_at"])
    same(complete("SELECT * FROM orders o JOIN customers c ON ")[0], "c.id = o.customer_id")
    same(complete("SELECT with_ta")[0], "with_tax(amount := , rate := 0.2)")


finish()
