"""Combines SQL features at random, and compares Meridian with PostgreSQL 15.

A seed determines a script, and the script has one right answer: queries with a limit have a total order, values
that are equal but spelled differently are folded wherever a server may choose among them, and no write depends on
the order in which a server visits rows. Every difference is therefore a fault, in Meridian or in this package.

    values, schema                        the types, tables and keys of a seed
    definitions, triggers, rows           the statements that create and fill them
    filters, queries, writes, migrations  the statements that use them
    generator, script                     a whole script
    session, comparison                   its execution on both servers
    shrink, report                        a small script that shows a mismatch

`scripts/verify combinations` starts the servers and runs this package.
"""
