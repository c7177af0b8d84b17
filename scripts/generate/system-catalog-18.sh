#!/usr/bin/env bash
# Writes system_relations_18.txt from a running PostgreSQL 18: the system relations that 15 lacks, or has with other columns.
# Usage: scripts/generate/system-catalog-18.sh "host=127.0.0.1 port=5432 user=root dbname=postgres"
set -euo pipefail
cd "$(dirname "$0")/../../sql/catalog/src/catalog"

psql "$1" -qAtX -v ON_ERROR_STOP=1 <<SQL | grep -vxFf <(cut -d'|' -f3,6 system_relations.txt) >system_relations_18.txt
SELECT c.relname, string_agg(
    attname || ':' || CASE WHEN t.typtype = 'd' THEN t.typbasetype ELSE t.oid END || CASE WHEN attnotnull THEN '!' ELSE '' END, ' ' ORDER BY attnum)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON attrelid = c.oid AND attnum > 0 JOIN pg_type t ON t.oid = atttypid
WHERE nspname IN ('pg_catalog', 'information_schema') AND relkind IN ('r', 'v') AND c.relname <> 'pg_wait_events'
GROUP BY n.nspname, c.relname ORDER BY n.nspname DESC, c.relname COLLATE "C";
SQL
