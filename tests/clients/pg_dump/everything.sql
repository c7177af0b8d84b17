-- Every kind of object and option that can be created. PostgreSQL 15 accepts all of it too.
CREATE ROLE dump_reader NOLOGIN;
CREATE ROLE dump_writer LOGIN NOINHERIT CREATEDB CONNECTION LIMIT 3 VALID UNTIL '2100-01-01 00:00+00';
GRANT dump_reader TO dump_writer WITH ADMIN OPTION;
COMMENT ON ROLE dump_reader IS 'reads';
ALTER ROLE dump_writer SET work_mem = '8MB';
ALTER ROLE dump_writer SET search_path = app, "odd name", public;

CREATE SCHEMA app AUTHORIZATION dump_writer;
CREATE SCHEMA ext;
CREATE SCHEMA "odd name";
COMMENT ON SCHEMA app IS 'the application';

-- Extensions, in and outside of the search path.
CREATE EXTENSION pg_trgm SCHEMA ext;
CREATE EXTENSION "uuid-ossp" SCHEMA ext;
CREATE EXTENSION hstore SCHEMA ext;
CREATE EXTENSION unaccent SCHEMA ext;
CREATE EXTENSION citext;
CREATE EXTENSION pgcrypto;
CREATE EXTENSION btree_gist;
CREATE EXTENSION btree_gin SCHEMA ext;
CREATE EXTENSION bloom;
COMMENT ON EXTENSION pg_trgm IS 'trigrams';
CREATE TABLE app.extended (
  id uuid DEFAULT ext.uuid_generate_v4(),
  name citext,
  names citext[],
  attributes ext.hstore,
  title text CHECK (ext.similarity(title, 'forbidden') < 0.9),
  hash bytea DEFAULT digest('x', 'sha1'),
  n int
);
CREATE INDEX extended_title ON app.extended USING gin (title ext.gin_trgm_ops);
CREATE INDEX extended_title_gist ON app.extended USING gist (title ext.gist_trgm_ops);
CREATE INDEX extended_attributes ON app.extended USING gin (attributes);
CREATE INDEX extended_n ON app.extended USING gin (n);
CREATE INDEX extended_bloom ON app.extended USING bloom (n, title) WITH (length = 80);
INSERT INTO app.extended (id, name, names, attributes, title) VALUES ('00000000-0000-0000-0000-000000000001', 'Ann', '{A,b}', 'a=>1', 'title');
CREATE VIEW app.similar_titles AS SELECT extended.title FROM app.extended WHERE extended.title OPERATOR(ext.%) 'title'::text AND extended.name = 'ann'::citext;
CREATE INDEX extended_upper ON app.extended (digest(title, 'md5'::text)) WHERE attributes OPERATOR(ext.?) 'a'::text;
CREATE EXTENSION ltree SCHEMA ext;
CREATE EXTENSION earthdistance CASCADE;
CREATE EXTENSION fuzzystrmatch SCHEMA ext;
CREATE EXTENSION intarray SCHEMA ext;
CREATE TABLE app.located (
  path ext.ltree DEFAULT '0' CHECK (path OPERATOR(ext.~) '0.*'::ext.lquery),
  name text,
  extent cube,
  codes int[] CHECK (OPERATOR(ext.#) codes < 5),
  place earth DEFAULT ll_to_earth(0, 0)
);
CREATE INDEX located_path ON app.located USING gist (path);
CREATE INDEX located_top ON app.located (ext.subpath(path, 0, 1), ext.soundex(name));
CREATE INDEX located_place ON app.located USING gist (place);
INSERT INTO app.located (path, name, extent) VALUES ('0.a', 'Ann', '(1,2),(3,4)');
CREATE VIEW app.located_below AS SELECT located.name FROM app.located WHERE located.path OPERATOR(ext.<@) located.name::ext.ltree AND located.extent @> cube(1::double precision);
CREATE SCHEMA gone;
CREATE EXTENSION amcheck SCHEMA gone;
CREATE STATISTICS gone.with_schema ON n, title FROM app.extended;
DROP SCHEMA gone CASCADE;

-- Types and collations.
CREATE COLLATION app.any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE COLLATION app.bytes FROM "C";
CREATE COLLATION german (provider = icu, locale = 'de');
CREATE TYPE app.mood AS ENUM ('sad', 'fine', 'it''s good');
ALTER TYPE app.mood ADD VALUE 'bad' BEFORE 'fine';
CREATE TYPE app.nothing AS ENUM ();
CREATE TYPE app.address AS (street varchar(20), gone int, city text, moods app.mood[]);
ALTER TYPE app.address DROP ATTRIBUTE gone;
CREATE TYPE app.empty AS ();
CREATE TYPE app.floats AS RANGE (subtype = float8, subtype_diff = float8mi);
CREATE TYPE app.texts AS RANGE (subtype = text, multirange_type_name = app.many_texts);
CREATE DOMAIN app.positive AS numeric(8, 2) DEFAULT 1 NOT NULL CONSTRAINT above_zero CHECK (VALUE > 0);
ALTER DOMAIN app.positive ADD CONSTRAINT bounded CHECK (VALUE < 1000) NOT VALID;
CREATE DOMAIN app.code AS varchar(5);
CREATE DOMAIN app.small AS app.positive CHECK (VALUE IS NOT NULL);
CREATE DOMAIN app.numbers AS int[];
CREATE DOMAIN app.label AS text CHECK (VALUE::app.mood <> 'sad'::app.mood);
COMMENT ON TYPE app.mood IS 'moods';
COMMENT ON DOMAIN app.positive IS 'above zero';
COMMENT ON CONSTRAINT above_zero ON DOMAIN app.positive IS 'the check';
COMMENT ON COLUMN app.address.city IS 'the city';
ALTER TYPE app.mood OWNER TO dump_writer;
REVOKE USAGE ON TYPE app.mood FROM PUBLIC;
GRANT USAGE ON DOMAIN app.positive TO dump_reader;
CREATE TABLE app.typed OF app.address (street NOT NULL, city DEFAULT 'Bern', PRIMARY KEY (street));
CREATE TABLE app.own_types (
  mood app.mood DEFAULT 'fine', address app.address, addresses app.address[], floats app.floats, texts app.many_texts,
  amount app.positive, code app.code, small app.small, numbers app.numbers, whole app.typed,
  loose text COLLATE app.any_case, name text COLLATE german, swedish text COLLATE "sv-x-icu", plain text COLLATE "POSIX", bytes text COLLATE app.bytes
);
INSERT INTO app.own_types (address, floats, texts, numbers) VALUES (('Main', 'Bern', '{sad}'), '[1,2)', '{[a,b)}', '{1}');

-- Built-in types.
CREATE TABLE every_type (
  a bool, b int2, c int4, d int8, e float4, f float8, g numeric, h numeric(5), i numeric(7, -2), j money, k char, l char(4), m varchar, n varchar(7), o text,
  p name, q "char", r bytea, s bit, t bit(3), u varbit(5), v date, w time(2), x timetz, y timestamp(0), z timestamptz(3),
  aa interval, ab interval year to month, ac interval day to second(2), ad interval(1), ae uuid, af json, ag jsonb, ah jsonpath, ai inet, aj cidr, ak macaddr, al macaddr8,
  am point, an line, ao lseg, ap box, aq path, ar polygon, au circle, av tsvector, aw tsquery, ax int4range, ay tstzrange, az datemultirange,
  ba oid, bb regclass, bc regtype, bd int[][], be varchar(3)[], bf int2vector, bg oidvector, bh pg_lsn, bi xid8, bj regconfig, bk bpchar
);
INSERT INTO every_type (a, e, f, g, j, o, r, t, v, z, ab, af, ag, ai, am, av, ax, bb, bc, bd, bf, bg)
  VALUES (true, 'NaN', '-Infinity', 1.50, 3.5, E'a\tb\\', '\x00', '101', '0044-03-15 BC', 'infinity', '1-2', '{"a":  1}', '[1]', '::1', '(1,2)', 'a:1', 'empty',
    'every_type', 'app.mood', '[0:1][1:1]={{1},{2}}', '1 2', '3 4');
CREATE TABLE no_columns ();

-- Sequences.
CREATE SEQUENCE app.down AS integer INCREMENT BY -2 MINVALUE -100 MAXVALUE 5 START WITH 3 CACHE 4 CYCLE;
CREATE UNLOGGED SEQUENCE app.unlogged;
CREATE SEQUENCE app.owned;
COMMENT ON SEQUENCE app.down IS 'counts down';
SELECT setval('app.owned', 42, false);

-- Tables, columns and constraints.
CREATE TABLE app.account (
  id bigint GENERATED BY DEFAULT AS IDENTITY (SEQUENCE NAME app.account_ids MINVALUE 0 START WITH 0 CYCLE),
  gone int,
  number int DEFAULT nextval('app.owned'),
  small smallserial,
  name text NOT NULL,
  note text COMPRESSION pglz,
  doubled int GENERATED ALWAYS AS (number * 2) STORED,
  during tstzrange,
  CONSTRAINT account_key PRIMARY KEY (id) INCLUDE (name) WITH (fillfactor = 80),
  CONSTRAINT one_name UNIQUE NULLS NOT DISTINCT (name, number),
  CONSTRAINT later UNIQUE (small) DEFERRABLE INITIALLY DEFERRED,
  CONSTRAINT apart EXCLUDE USING gist (number WITH =, during WITH &&) WHERE (number > 0) DEFERRABLE,
  CONSTRAINT own_check CHECK (number <> 13) NO INHERIT
) WITH (fillfactor = 70, autovacuum_enabled = false);
ALTER SEQUENCE app.owned OWNED BY app.account.number;
ALTER TABLE app.account DROP COLUMN gone;
INSERT INTO app.account (name) VALUES ('first');
ALTER TABLE app.account ADD COLUMN added int DEFAULT 7 NOT NULL;
ALTER TABLE app.account ADD CONSTRAINT unchecked CHECK (added > 100) NOT VALID;
ALTER TABLE app.account ALTER name SET STATISTICS 500, ALTER name SET STORAGE EXTERNAL;
ALTER TABLE app.account CLUSTER ON one_name, REPLICA IDENTITY USING INDEX account_key;
CREATE UNLOGGED TABLE app.scratch (a serial, b int GENERATED ALWAYS AS IDENTITY);
CREATE UNLOGGED TABLE app.half_logged (a int GENERATED ALWAYS AS IDENTITY);
ALTER SEQUENCE app.half_logged_a_seq SET LOGGED;
CREATE UNLOGGED TABLE app.entry (
  id int PRIMARY KEY DEFERRABLE,
  account bigint REFERENCES app.account MATCH FULL ON UPDATE CASCADE ON DELETE RESTRICT,
  name text, number int, body text, tags text[], facts jsonb, words tsvector, place point, net inet,
  FOREIGN KEY (name, number) REFERENCES app.account (name, number) ON DELETE SET NULL (number) ON UPDATE SET DEFAULT
);
ALTER TABLE app.entry ADD CONSTRAINT not_yet FOREIGN KEY (number) REFERENCES app.account DEFERRABLE NOT VALID;
ALTER TABLE app.entry REPLICA IDENTITY FULL;
CREATE TABLE app.copied (LIKE app.account INCLUDING DEFAULTS INCLUDING GENERATED INCLUDING STORAGE);
CREATE TABLE app.made AS SELECT id, name FROM app.account;
ALTER TABLE app.made REPLICA IDENTITY NOTHING, OWNER TO dump_writer;
CREATE TABLE "odd name"."select" ("a b" int PRIMARY KEY, "Q""uote" text, "order" serial);
COMMENT ON TABLE app.account IS E'two\nlines';
COMMENT ON COLUMN app.account.name IS 'it''s a name';
COMMENT ON CONSTRAINT one_name ON app.account IS 'unique';
COMMENT ON CONSTRAINT own_check ON app.account IS 'check';
COMMENT ON CONSTRAINT not_yet ON app.entry IS 'foreign key';

-- Indexes and statistics.
CREATE UNIQUE INDEX entry_unique ON app.entry (name DESC, number NULLS FIRST) INCLUDE (body) NULLS NOT DISTINCT WITH (fillfactor = 50) WHERE number > 0;
CREATE INDEX entry_expression ON app.entry (lower(body), (number + 1) DESC);
ALTER INDEX app.entry_expression ALTER COLUMN 1 SET STATISTICS 50;
CREATE INDEX entry_pattern ON app.entry (body text_pattern_ops, name COLLATE "C");
CREATE INDEX entry_german ON app.entry (name COLLATE german);
CREATE INDEX entry_hash ON app.entry USING hash (body text_pattern_ops);
CREATE INDEX entry_brin ON app.entry USING brin (number) WITH (pages_per_range = 16);
CREATE INDEX entry_gin ON app.entry USING gin (tags, facts jsonb_path_ops, words) WITH (fastupdate = off);
CREATE INDEX entry_gist ON app.entry USING gist (place, net inet_ops);
CREATE INDEX entry_spgist ON app.entry USING spgist (place);
COMMENT ON INDEX app.entry_hash IS 'an index';
CREATE STATISTICS app.together (ndistinct, mcv) ON name, number FROM app.entry;
CREATE STATISTICS of_expressions ON lower(body), number FROM app.entry;
ALTER STATISTICS app.together SET STATISTICS 200;

-- Inheritance.
CREATE TABLE base (id int NOT NULL, name text DEFAULT 'base', size int CONSTRAINT sized CHECK (size > 0), twice int GENERATED ALWAYS AS (id * 2) STORED);
ALTER TABLE base ADD COLUMN late int;
CREATE TABLE mixin (name text, colour text);
CREATE TABLE child (extra int) INHERITS (base);
CREATE TABLE repeats (name text DEFAULT 'own' NOT NULL, extra int, id serial) INHERITS (base);
CREATE TABLE of_both (own int) INHERITS (base, mixin);
CREATE TABLE grandchild () INHERITS (child);
CREATE TABLE adopted (name text, colour text, other int);
ALTER TABLE adopted INHERIT mixin;
ALTER TABLE ONLY child ALTER name DROP DEFAULT;
ALTER TABLE ONLY child ALTER size SET NOT NULL;
INSERT INTO repeats (id, extra) VALUES (1, 2);
INSERT INTO grandchild (id, size, late) VALUES (2, 3, 4);
INSERT INTO adopted VALUES ('n', 'red', 1);

-- Partitions.
CREATE TABLE app.event (id bigint GENERATED ALWAYS AS IDENTITY, day date NOT NULL, kind text DEFAULT 'a', account bigint REFERENCES app.account,
  PRIMARY KEY (id, day, kind), CHECK (kind <> '')) PARTITION BY RANGE (day);
CREATE TABLE app.event_old PARTITION OF app.event FOR VALUES FROM (MINVALUE) TO ('2020-01-01') WITH (fillfactor = 90);
CREATE TABLE app.event_new PARTITION OF app.event (kind DEFAULT 'b', CONSTRAINT recent CHECK (day > '2000-01-01')) FOR VALUES FROM ('2020-01-01') TO ('2030-01-01') PARTITION BY LIST (kind);
CREATE TABLE app.event_new_a PARTITION OF app.event_new FOR VALUES IN ('a', 'b', NULL);
CREATE TABLE public.event_new_rest PARTITION OF app.event_new DEFAULT;
CREATE INDEX event_kind ON app.event (kind);
CREATE INDEX event_old_account ON app.event_old (account);
CREATE INDEX event_only ON ONLY app.event (account, day);
CREATE TABLE app.mention (id bigint, day date, kind text, FOREIGN KEY (id, day, kind) REFERENCES app.event);
CREATE TABLE app.spread (id int, name text) PARTITION BY HASH (id, lower(name));
CREATE TABLE app.spread_0 PARTITION OF app.spread FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE app.spread_1 PARTITION OF app.spread FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE app.by_name (name text) PARTITION BY RANGE (name COLLATE "C" text_pattern_ops);
COMMENT ON TABLE app.event_old IS 'a partition';
COMMENT ON COLUMN app.event_old.kind IS 'of a partition';
INSERT INTO app.event (day, kind) VALUES ('2019-01-01', 'a'), ('2021-01-01', 'a'), ('2021-01-01', 'z');
INSERT INTO app.spread VALUES (1, 'a'), (2, 'b'), (3, 'c');

-- Views.
CREATE VIEW app.named WITH (security_barrier) AS SELECT account.id, account.name FROM app.account WHERE account.id > 0 WITH LOCAL CHECK OPTION;
CREATE VIEW app.invoked (n) WITH (security_invoker = true) AS SELECT named.name FROM app.named;
ALTER VIEW app.named ALTER name SET DEFAULT 'unnamed';
CREATE VIEW app.grouped AS SELECT account.id, account.name, count(*) AS n FROM app.account GROUP BY account.id;
CREATE MATERIALIZED VIEW app.totals WITH (fillfactor = 60) AS SELECT named.name, count(*) AS n FROM app.named GROUP BY named.name;
CREATE MATERIALIZED VIEW app.all_totals AS SELECT sum(totals.n) AS n FROM app.totals WITH NO DATA;
CREATE MATERIALIZED VIEW app.by_key AS SELECT account.id, account.name FROM app.account GROUP BY account.id;
CREATE UNIQUE INDEX totals_name ON app.totals (name);
COMMENT ON VIEW app.named IS 'a view';
COMMENT ON COLUMN app.named.name IS 'of a view';
COMMENT ON MATERIALIZED VIEW app.totals IS 'a materialized view';
CREATE VIEW app.counted AS SELECT nextval('app.unlogged') AS n;

-- Routines.
CREATE FUNCTION app.twice(n integer DEFAULT 1) RETURNS integer IMMUTABLE STRICT LANGUAGE sql AS 'SELECT n * 2';
CREATE FUNCTION app.numbers(top integer, OUT n integer, OUT doubled integer) RETURNS SETOF record
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = app ROWS 10
    AS $$ BEGIN RETURN QUERY SELECT g, twice(g) FROM generate_series(1, top) g; END $$;
CREATE PROCEDURE app.pause(INOUT done boolean) LANGUAGE plpgsql AS $$ BEGIN COMMIT; done := true; END $$;
CREATE AGGREGATE app.product(numeric) (SFUNC = numeric_mul, STYPE = numeric, INITCOND = '1');
CREATE TABLE app.doubled (n integer DEFAULT app.twice(2) CHECK (app.twice(n) > 0));
CREATE INDEX ON app.doubled (app.twice(n));
COMMENT ON FUNCTION app.twice(integer) IS 'a function';
REVOKE EXECUTE ON FUNCTION app.numbers(integer) FROM PUBLIC;

-- Triggers.
CREATE TABLE app.watched (id int, note text) PARTITION BY RANGE (id);
CREATE TABLE app.watched_low PARTITION OF app.watched FOR VALUES FROM (0) TO (10);
CREATE VIEW app.watched_notes AS SELECT note FROM app.watched;
CREATE FUNCTION app.watch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER each_row BEFORE INSERT OR UPDATE OF note ON app.watched FOR EACH ROW WHEN (NEW.id > 0) EXECUTE FUNCTION app.watch(1, 'it''s');
CREATE TRIGGER whole AFTER UPDATE ON app.watched REFERENCING OLD TABLE AS o NEW TABLE AS n EXECUTE FUNCTION app.watch();
CREATE CONSTRAINT TRIGGER late AFTER DELETE ON app.watched_low DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION app.watch();
CREATE TRIGGER instead INSTEAD OF INSERT ON app.watched_notes FOR EACH ROW EXECUTE FUNCTION app.watch();
ALTER TABLE app.watched_low DISABLE TRIGGER each_row, ENABLE ALWAYS TRIGGER late;
COMMENT ON TRIGGER whole ON app.watched IS 'a trigger';

-- Options that the catalog only keeps.
CREATE DOMAIN app.sorted_code AS text COLLATE "C";
CREATE TYPE app.sorted_pair AS (code text COLLATE "POSIX", inherited app.sorted_code, plain text);
CREATE TYPE app.code_range AS RANGE (subtype = text, subtype_opclass = text_pattern_ops, collation = "POSIX");
CREATE TABLE app.tuned (k integer, code app.sorted_code, note text) PARTITION BY LIST (k);
CREATE TABLE app.tuned_1 PARTITION OF app.tuned FOR VALUES IN (1) WITH (toast.autovacuum_enabled = false);
ALTER TABLE app.tuned ALTER k SET STATISTICS 10, ALTER note SET (n_distinct_inherited = -0.5);
ALTER TABLE app.tuned_1 ALTER note SET STATISTICS 20, ALTER note SET (n_distinct = 7), ALTER note SET STORAGE MAIN;

-- Privileges and row security.
GRANT USAGE ON SCHEMA app TO dump_reader;
REVOKE ALL ON SCHEMA public FROM PUBLIC;
GRANT SELECT, INSERT ON app.account TO dump_writer WITH GRANT OPTION;
GRANT SELECT (name), UPDATE (name, note) ON app.account TO dump_reader;
GRANT SELECT ON app.named, app.totals, app.event_old TO PUBLIC;
GRANT USAGE ON SEQUENCE app.down, app.account_ids TO dump_reader;
REVOKE DELETE ON app.made FROM dump_writer;
GRANT SELECT ON pg_catalog.pg_authid TO dump_reader;
REVOKE EXECUTE ON FUNCTION pg_catalog.pg_sleep(double precision) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION ext.similarity(text, text) TO dump_reader;
ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT ON TABLES TO dump_reader;
ALTER DEFAULT PRIVILEGES FOR ROLE dump_writer REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO dump_reader WITH GRANT OPTION;
ALTER TABLE app.entry ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON app.entry TO dump_reader, dump_writer USING (name = CURRENT_USER) WITH CHECK (number > 0);
CREATE POLICY limited ON app.entry AS RESTRICTIVE FOR DELETE USING (number < 5);
