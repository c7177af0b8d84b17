#!/usr/bin/env bash
# Every kind of object (everything.sql) goes through pg_dumpall, pg_dump --create and pg_restore, into a second Meridian and into PostgreSQL 15.
# SOURCE_URL and COPY_URL name two fresh Meridian clusters and REFERENCE_URL a fresh PostgreSQL, each without a database: postgresql://root@host:port
set -uo pipefail
cd "$(dirname "$0")" || exit
. ../steps.sh
bin=${PGBIN:-/usr/lib/postgresql/15/bin}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sql() { psql -XqAt -v ON_ERROR_STOP=1 "$@" >/dev/null; }
# Newer releases write a random key around what psql reads; comments tell versions.
plain() { grep -vE '^(--|$|\\(un)?restrict )'; }
dump() { "$bin/pg_dump" -d "$1" | plain; }
same() { dump "$1" >"$work/again.sql" && diff "$work/dump.sql" "$work/again.sql"; }

make_all() { sql "$1/postgres" -c 'CREATE DATABASE everything CONNECTION LIMIT 50' && sql "$1/everything" -f everything.sql; }
first() { make_all "$SOURCE_URL" && dump "$SOURCE_URL/everything" >"$work/dump.sql" && "$bin/pg_dumpall" -d "$SOURCE_URL/postgres" -f "$work/all.sql"; }
step 'make every kind of object, and dump it' first

# As with PostgreSQL's own dumps, the role and the databases that the target has already cannot be created.
restore_all() { grep -vE '^CREATE (ROLE root;|DATABASE defaultdb )' "$work/all.sql" | sql "$1/postgres" && same "$1/everything"; }
step 'Meridian loads pg_dumpall and dumps the same text' restore_all "$COPY_URL"
step 'PostgreSQL loads pg_dumpall and dumps the same text' restore_all "$REFERENCE_URL"

restore_custom() {
  "$bin/pg_dump" --create -Fc -d "$1/everything" -f "$work/dump.custom" &&
    "$bin/pg_restore" --exit-on-error --clean --create -d "$2/postgres" "$work/dump.custom" && same "$2/everything"
}
step 'PostgreSQL restores the custom format with --create' restore_custom "$SOURCE_URL" "$REFERENCE_URL"
step "Meridian restores PostgreSQL's dump with --create" restore_custom "$REFERENCE_URL" "$COPY_URL"

# A round trip cannot show what the first dump has lost. Roles exist by now, and the comments on extensions are each server's own.
nothing_lost() {
  local comparable='^COMMENT ON EXTENSION '
  sql "$REFERENCE_URL/postgres" -c 'CREATE DATABASE original' && grep -v '^CREATE ROLE' everything.sql | sql "$REFERENCE_URL/original" &&
    diff <(grep -v "$comparable" "$work/dump.sql") <(dump "$REFERENCE_URL/original" | grep -v "$comparable")
}
step 'the dump is the one that PostgreSQL writes of the same statements' nothing_lost

# The text of these views is not the one that PostgreSQL prints, so their rows are compared.
make_views() {
  sql "$SOURCE_URL/postgres" -c 'CREATE DATABASE views' && sql "$SOURCE_URL/views" -f views.sql && dump "$SOURCE_URL/views" >"$work/views.sql"
}
views_restore() {
  local rows='TABLE framed; TABLE cycled; TABLE locked; TABLE sourced; TABLE nested_sets; TABLE extended; TABLE extended_printed'
  { [ -f "$work/views.sql" ] || make_views; } && sql "$1/postgres" -c 'CREATE DATABASE views' && sql "$1/views" -f "$work/views.sql" &&
    diff <(psql -XAt "$SOURCE_URL/views" -c "$rows") <(psql -XAt "$1/views" -c "$rows")
}
step 'PostgreSQL restores views that are printed as they are stored' views_restore "$REFERENCE_URL"
step 'Meridian restores them' views_restore "$COPY_URL"
finish
