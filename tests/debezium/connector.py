"""Runs Debezium's PostgreSQL connector until SIGTERM, and appends the number of each outbox event to DIRECTORY/events.

Usage: connector.py PORT DIRECTORY. scripts/debezium calls it.
"""

import json
import os
import signal
import sys
import threading
from pathlib import Path

from pydbzengine import BasePythonChangeHandler, DebeziumJsonEngine

port, directory = sys.argv[1], Path(sys.argv[2])


class EventFile(BasePythonChangeHandler):
    def handleJsonBatch(self, records):
        changes = [json.loads(str(record.value()))["payload"] for record in records if str(record.destination()) == "shop.public.outbox"]
        with (directory / "events").open("a") as events:
            events.write("".join(f"{change['after']['number']}\n" for change in changes if change["op"] == "c"))


properties = {
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "database.dbname": "defaultdb",
    "database.hostname": "127.0.0.1",
    "database.port": port,
    "database.user": "root",
    "name": "shop",
    "offset.flush.interval.ms": "1000",
    "offset.storage.file.filename": str(directory / "offsets"),
    "plugin.name": "pgoutput",
    "tombstones.on.delete": "false",
    "topic.prefix": "shop",
}
# The JVM's threads inherit the mask, so only this thread gets the signal.
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
with DebeziumJsonEngine(properties, EventFile(), jvm_opts=["-Xrs", "-Xmx512m", "-XX:TieredStopAtLevel=1"]) as engine:
    threading.Thread(target=engine.run, daemon=True).start()
    signal.sigwait([signal.SIGTERM])
os._exit(0)
