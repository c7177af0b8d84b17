"""The measurements of scripts/vectors. Each server searches with the lowest `hnsw.ef_search` that reaches the recall."""

import argparse
import re
import struct
import subprocess
import time
from dataclasses import dataclass, field
from statistics import median

import numpy as np
import psycopg

RECALL = 0.95
NEAREST = 10
QUERIES = 1000
CLIENTS = 4
EFFORTS = [10, 14, 20, 26, 32, 40, 50, 60, 80, 100, 130, 160, 200, 300, 400]
SEARCH = f"SELECT id FROM item ORDER BY v <=> (SELECT v FROM query WHERE id = %s) LIMIT {NEAREST}"


@dataclass
class Server:
    name: str
    url: str
    effort: int = 0
    recall: float = 0.0
    builds: list[float] = field(default_factory=list)
    rates: list[float] = field(default_factory=list)

    def connect(self) -> psycopg.Connection:
        return psycopg.connect(self.url, autocommit=True)


def load(server: Server, tables: dict[str, np.ndarray]) -> None:
    with server.connect() as connection:
        connection.execute("CREATE EXTENSION vector")
        for table, vectors in tables.items():
            dimensions = vectors.shape[1]
            connection.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, v vector({dimensions}))")
            with connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT binary)") as copy:
                copy.write(b"PGCOPY\n\xff\r\n\0" + bytes(8))
                for number, vector in enumerate(vectors):
                    copy.write(struct.pack(">hiiihh", 2, 4, number, 4 + 4 * dimensions, dimensions, 0) + vector.astype(">f4").tobytes())
                copy.write(b"\xff\xff")
        connection.execute("VACUUM ANALYZE")


def build(server: Server) -> None:
    with server.connect() as connection:
        connection.execute("DROP INDEX IF EXISTS by_cosine")
        started = time.monotonic()
        connection.execute("CREATE INDEX by_cosine ON item USING hnsw (v vector_cosine_ops)")
        server.builds.append(time.monotonic() - started)


def choose_effort(server: Server, exact: list[set[int]]) -> None:
    with server.connect() as connection:
        for server.effort in EFFORTS:
            connection.execute(f"SET hnsw.ef_search = {server.effort}")
            found = ({row[0] for row in connection.execute(SEARCH, (number,))} & nearest for number, nearest in enumerate(exact))
            server.recall = sum(map(len, found)) / (NEAREST * len(exact))
            print(f"{server.name}: recall {server.recall:.3f} at hnsw.ef_search = {server.effort}", flush=True)
            if server.recall >= RECALL:
                return
    raise SystemExit(f"{server.name} does not reach a recall of {RECALL}")


def search(server: Server, pgbench: str, seconds: int) -> None:
    script = f"\\set n random(0, {QUERIES - 1})\n{SEARCH % ':n'};\n"
    url = f"{server.url} options='-c hnsw.ef_search={server.effort}'"
    command = [pgbench, "-n", "-M", "prepared", "-c", str(CLIENTS), "-T", str(seconds), "-f", "-", url]
    output = subprocess.run(command, input=script, capture_output=True, text=True, check=True).stdout
    server.rates.append(float(re.findall(r"tps = ([\d.]+)", output)[0]))


def spread(values: list[float]) -> str:
    return f"{median(values):,.1f} ({min(values):,.1f} to {max(values):,.1f})"


def main() -> None:
    parser = argparse.ArgumentParser()
    for name in ("embeddings", "pgbench", "postgresql", "meridian"):
        parser.add_argument(name)
    for name, default in (("--rows", 100_000), ("--rounds", 3), ("--seconds", 10)):
        parser.add_argument(name, type=int, default=default)
    options = parser.parse_args()
    vectors = np.load(options.embeddings)
    items, queries = vectors[:-QUERIES][: options.rows], vectors[-QUERIES:]
    exact = [set(np.argpartition(-(items @ query), NEAREST)[:NEAREST].tolist()) for query in queries]
    servers = [Server("pgvector", options.postgresql), Server("Meridian", options.meridian)]
    for server in servers:
        load(server, {"item": items, "query": queries})
    for _ in range(options.rounds):
        for server in servers:
            build(server)
            choose_effort(server, exact)
            search(server, options.pgbench, options.seconds)
    print("\n| | build, s | `hnsw.ef_search` | recall | queries a second |\n|---|---:|---:|---:|---:|")
    for server in servers:
        print(f"| {server.name} | {spread(server.builds)} | {server.effort} | {server.recall:.3f} | {spread(server.rates)} |")


main()
