#!/usr/bin/env bash
# pg_dump, pg_restore and pg_dumpall of PostgreSQL 15: a database goes there and back in every format. DATABASE_URL names an empty database.
# REFERENCE_URL, if given, is a PostgreSQL 15: a dump from here, loaded there, is dumped there to the same bytes.
# With BRIEF, only plain dumps are tried: what CI has time for.
set -uo pipefail
cd "$(dirname "$0")" || exit
. ../steps.sh
bin=${PGBIN:-/usr/lib/postgresql/15/bin}
server=${DATABASE_URL%/*}
name=${DATABASE_URL##*/}
work=$(mktemp -d)
trap 'rm -rf "$work"; psql -Xq "$DATABASE_URL" -c "DROP DATABASE IF EXISTS ${name}_copy" >/dev/null 2>&1' EXIT
load() { psql -XqAt -v ON_ERROR_STOP=1 "$1" -f "$2" >/dev/null; }
# Newer releases write a key of the day around what psql reads; comments tell versions.
plain() { grep -vE '^(--|\\(un)?restrict )' "$1"; }
new_copy() { psql -Xq -v ON_ERROR_STOP=1 "$DATABASE_URL" -c "DROP DATABASE IF EXISTS ${name}_copy" -c "CREATE DATABASE ${name}_copy"; }
same_again() { "$bin/pg_dump" -d "$server/${name}_copy" -f "$work/again.sql" && diff <(plain "$work/dump.sql") <(plain "$work/again.sql"); }

step 'make a schema' load "$DATABASE_URL" schema.sql
step 'pg_dump' "$bin/pg_dump" -d "$DATABASE_URL" -f "$work/dump.sql"
there_and_back() { new_copy && load "$server/${name}_copy" "$work/dump.sql" && same_again; }
step 'psql loads it, and the copy is dumped to the same text' there_and_back
custom() { "$bin/pg_dump" -Fc -d "$DATABASE_URL" -f "$work/dump.custom" && new_copy && "$bin/pg_restore" --exit-on-error -d "$server/${name}_copy" "$work/dump.custom" && same_again; }
[ -n "${BRIEF:-}" ] || step 'custom format, pg_restore' custom
folder() { "$bin/pg_dump" -Fd -d "$DATABASE_URL" -f "$work/folder" && new_copy && "$bin/pg_restore" --exit-on-error -j 2 -d "$server/${name}_copy" "$work/folder" && same_again; }
[ -n "${BRIEF:-}" ] || step 'directory format, pg_restore with two jobs' folder
clean() { "$bin/pg_dump" --clean --if-exists -d "$DATABASE_URL" -f "$work/clean.sql" && load "$server/${name}_copy" "$work/clean.sql" && same_again; }
[ -n "${BRIEF:-}" ] || step 'over a database that has it all (--clean)' clean
rows() { "$bin/pg_dump" --data-only --inserts --rows-per-insert=2 -t owner -d "$DATABASE_URL" | grep -q "INSERT INTO public.owner VALUES"; }
[ -n "${BRIEF:-}" ] || step 'rows of one table as INSERT' rows
everything() { "$bin/pg_dumpall" -d "$DATABASE_URL" -f "$work/all.sql" && grep -q '^CREATE ROLE root;' "$work/all.sql" && grep -q "^CREATE DATABASE $name " "$work/all.sql"; }
[ -n "${BRIEF:-}" ] || step 'pg_dumpall' everything
created() {
  "$bin/pg_dump" --create --schema-only -d "$DATABASE_URL" | sed -n "s/^CREATE DATABASE $name /CREATE DATABASE ${name}_copy /p" >"$work/create.sql" &&
    psql -Xq "$DATABASE_URL" -c "DROP DATABASE ${name}_copy" && load "$DATABASE_URL" "$work/create.sql" && psql -Xq "$server/${name}_copy" -c ''
}
step 'the CREATE DATABASE of pg_dumpall and pg_dump --create is accepted' created
reference() {
  psql -Xq "$REFERENCE_URL" -c "DROP DATABASE IF EXISTS ${name}_reference" -c "CREATE DATABASE ${name}_reference" &&
    load "${REFERENCE_URL%/*}/${name}_reference" "$work/dump.sql" &&
    "$bin/pg_dump" -d "${REFERENCE_URL%/*}/${name}_reference" -f "$work/reference.sql" &&
    diff <(plain "$work/dump.sql") <(plain "$work/reference.sql")
}
[ -z "${REFERENCE_URL:-}" ] || step 'PostgreSQL loads it and dumps the same text' reference
finish
