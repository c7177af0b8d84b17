"""Runs concurrent sessions that lock and change rows, and compares Meridian with PostgreSQL 15.

A seed determines the tables, two or three sessions and the order of their steps. For Meridian it also determines the
placement of the tables, each session's gateway in a cluster of three regions, and whether thresholds are low.

Each step runs on both servers before the next one starts. They must agree on its answer or on the session that it
waits for, and in the end on the tables. `pg_blocking_pids` tells whether a step waits.

    schema                       the tables, their placement and their first rows
    queries, writes, items       the statements
    generator, script            a whole script
    databases                    a database with those tables on each server
    server, sessions             the sessions of a script on one server, and on both
    comparison                   the execution of a script
    differences                  what is left out or tolerated, because docs/sql/consistency.md lists it
    transcript, shrink           a short account of a mismatch

`scripts/verify row-locks` starts the servers and runs this package.
"""
