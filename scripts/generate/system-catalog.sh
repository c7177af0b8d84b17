#!/usr/bin/env bash
# Writes sql/system_catalog/src/system_catalog/data/ from a running PostgreSQL 15: what of its catalog is the same in every database. Everything is taken; which rows are
# shown is decided when they are read, by the types, functions and operators that Meridian has (system_catalog/fixed.rs).
# Usage: scripts/generate/system-catalog.sh "host=127.0.0.1 port=5432 user=root dbname=postgres"   (the superuser is to be named root)
set -euo pipefail
cd "$(dirname "$0")/../.."
out=sql/system_catalog/src/system_catalog/data

# Fields are separated by tabs, NULL is \N: COPY's text format, read by system_catalog/fixed.rs.
psql "$1" -qAtX -v ON_ERROR_STOP=1 <<SQL
-- oid schema name kind type-oid columns: name:type[!], with ! for NOT NULL; domains are their base types.
\o sql/catalog/src/catalog/system_relations.txt
SELECT c.oid, n.nspname, c.relname, c.relkind, c.reltype, string_agg(
    attname || ':' || CASE WHEN t.typtype = 'd' THEN t.typbasetype ELSE t.oid END || CASE WHEN attnotnull THEN '!' ELSE '' END, ' ' ORDER BY attnum)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON attrelid = c.oid AND attnum > 0 JOIN pg_type t ON t.oid = atttypid
WHERE nspname IN ('pg_catalog', 'information_schema') AND relkind IN ('r', 'v')
GROUP BY 1, 2, 3, 4, 5 ORDER BY n.nspname DESC, c.relname COLLATE "C";

\o sql/catalog/src/catalog/system_keys.txt
SELECT conrelid, string_agg(attname, ' ' ORDER BY attnum) FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
WHERE connamespace = 11 AND contype = 'p' GROUP BY 1 ORDER BY 1;

\o sql/session/src/session/settings/pg_settings.txt
SELECT name, category, context, vartype, unit FROM pg_settings ORDER BY name COLLATE "C";

\o $out/foreign_keys.txt
COPY (SELECT fktable::oid, fkcols, pktable::oid, pkcols, is_array, is_opt FROM pg_get_catalog_foreign_keys()) TO STDOUT;
\o $out/pg_proc.txt
COPY (SELECT p.oid, proname, procost, prorows, provariadic, prosupport::oid, prokind, proleakproof, proisstrict, proretset, provolatile, proparallel,
  pronargdefaults, prorettype, proargtypes, proallargtypes, proargmodes, proargnames, CASE WHEN prolang = 12 THEN prosrc ELSE proname END,
  CASE WHEN pronargdefaults > 0 THEN pg_get_function_arguments(p.oid) END
  FROM pg_proc p WHERE pronamespace = 11 AND p.oid < 10000 ORDER BY p.oid) TO STDOUT;
\o $out/pg_type.txt
COPY (SELECT t.oid, typname, typlen, typbyval, typtype, typcategory, typispreferred, typdelim, typsubscript::oid, typelem, typarray, typinput::oid, typoutput::oid,
  typreceive::oid, typsend::oid, typmodin::oid, typmodout::oid, typanalyze::oid, typalign, typstorage, typcollation
  FROM pg_type t WHERE typnamespace = 11 AND typtype <> 'c' AND t.oid < 10000 AND typelem NOT IN (SELECT oid FROM pg_type WHERE typtype = 'c') ORDER BY t.oid) TO STDOUT;
\o $out/pg_range.txt
COPY (SELECT rngtypid, rngsubtype, rngmultitypid, rngcollation, rngsubopc, rngcanonical::oid, rngsubdiff::oid FROM pg_range WHERE rngtypid < 10000 ORDER BY 1) TO STDOUT;
\o $out/pg_operator.txt
COPY (SELECT o.oid, oprname, 11, 10, oprkind, oprcanmerge, oprcanhash, oprleft, oprright, oprresult, oprcom, oprnegate, oprcode::oid, oprrest::oid, oprjoin::oid
  FROM pg_operator o WHERE o.oid < 10000 ORDER BY o.oid) TO STDOUT;
\o $out/pg_aggregate.txt
COPY (SELECT aggfnoid::oid, aggkind, aggnumdirectargs, aggtransfn::oid, aggfinalfn::oid, aggcombinefn::oid, aggserialfn::oid, aggdeserialfn::oid, aggmtransfn::oid,
  aggminvtransfn::oid, aggmfinalfn::oid, aggfinalextra, aggmfinalextra, aggfinalmodify, aggmfinalmodify, aggsortop, aggtranstype, aggtransspace,
  aggmtranstype, aggmtransspace, agginitval, aggminitval FROM pg_aggregate WHERE aggfnoid::oid < 10000 ORDER BY aggfnoid::oid) TO STDOUT;
\o $out/pg_cast.txt
COPY (SELECT oid, castsource, casttarget, castfunc, castcontext, castmethod FROM pg_cast WHERE oid < 16384 ORDER BY 1) TO STDOUT;
\o $out/pg_conversion.txt
COPY (SELECT oid, conname, connamespace, conowner, conforencoding, contoencoding, conproc::oid, condefault FROM pg_conversion WHERE oid < 16384 ORDER BY 1) TO STDOUT;
\o $out/pg_am.txt
COPY (SELECT oid, amname, amhandler::oid, amtype FROM pg_am ORDER BY 1) TO STDOUT;
\o $out/pg_opclass.txt
COPY (SELECT oid, opcmethod, opcname, opcnamespace, opcowner, opcfamily, opcintype, opcdefault, opckeytype FROM pg_opclass WHERE oid < 16384 ORDER BY 1) TO STDOUT;
\o $out/pg_opfamily.txt
COPY (SELECT * FROM pg_opfamily WHERE oid < 16384 ORDER BY 1) TO STDOUT;
\o $out/pg_amop.txt
COPY (SELECT * FROM pg_amop WHERE oid < 16384 ORDER BY 1) TO STDOUT;
\o $out/pg_amproc.txt
COPY (SELECT oid, amprocfamily, amproclefttype, amprocrighttype, amprocnum, amproc::oid FROM pg_amproc WHERE oid < 16384 ORDER BY 1) TO STDOUT;
SQL
