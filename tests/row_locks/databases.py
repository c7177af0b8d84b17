"""A database on each server with the tables of a schema. Scripts share it, because each new table costs the cluster several ranges."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass

from combinations.comparison import POSTGRES_OPTIONS
from combinations.session import Session, connect, fresh_database
from psycopg.conninfo import make_conninfo

from .schema import CLEAR, REGIONS, Schema
from .script import Script
from .server import Server, open_server, require

MERIDIAN_OPTIONS = f"PRIMARY REGION {REGIONS[0]} REGIONS {', '.join(REGIONS[1:])}"


@dataclass(frozen=True)
class Addresses:
    """`gateways` has the URL of a Meridian node for each region."""

    postgres_url: str
    gateways: dict[str, str]


@dataclass(frozen=True)
class Database:
    observer: Session
    urls: dict[str, str]

    @contextmanager
    def start(self, script: Script) -> Iterator[Server]:
        """Replaces the rows with the script's first ones, and opens its sessions."""
        require(self.observer, CLEAR)
        for load in script.loads:
            with closing(connect(self.urls[load.region])) as connection:
                require(Session(connection), load.sql)
        with open_server(self.observer, {name: self.urls[client.region] for name, client in script.clients.items()}) as server:
            yield server


@contextmanager
def create_databases(addresses: Addresses, schema: Schema) -> Iterator[tuple[Database, Database]]:
    """That of PostgreSQL, and that of Meridian."""
    with (
        _create(dict.fromkeys(REGIONS, addresses.postgres_url), POSTGRES_OPTIONS, schema.for_postgres()) as postgres,
        _create(addresses.gateways, MERIDIAN_OPTIONS, schema.for_meridian()) as meridian,
    ):
        yield postgres, meridian


@contextmanager
def _create(gateways: dict[str, str], options: str, definitions: list[str]) -> Iterator[Database]:
    name = f"row_locks_{os.getpid()}"
    with fresh_database(gateways[REGIONS[0]], name, options) as observer:
        require(observer, "; ".join(definitions))
        yield Database(observer, {region: make_conninfo(url, dbname=name) for region, url in gateways.items()})
