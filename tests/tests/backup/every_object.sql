-- One of each kind of object, and of each kind of stored value, that refers to another object by its OID. It needs the roles clerk and keeper.
CREATE SCHEMA app AUTHORIZATION keeper;
CREATE EXTENSION citext SCHEMA app;
CREATE EXTENSION btree_gist;
CREATE COLLATION app.swedish (provider = icu, locale = 'sv');
CREATE TEXT SEARCH DICTIONARY app.stems (template = snowball, language = english);
CREATE TEXT SEARCH CONFIGURATION app.words (copy = simple);
ALTER TEXT SEARCH CONFIGURATION app.words ALTER MAPPING FOR asciiword WITH app.stems;
ALTER DEFAULT PRIVILEGES FOR ROLE keeper IN SCHEMA app GRANT SELECT ON TABLES TO clerk;
REVOKE EXECUTE ON FUNCTION md5(text) FROM PUBLIC;

CREATE TYPE size AS ENUM ('small', 'large');
CREATE DOMAIN amount AS int DEFAULT 1 CHECK (VALUE > 0);
CREATE DOMAIN known_size AS size CHECK (VALUE IN ('small', 'large'));
CREATE TYPE span AS RANGE (subtype = int);
CREATE TYPE size_span AS RANGE (subtype = size);
CREATE TYPE parcel AS (size size, gone int, sizes size[], source regclass, label text COLLATE "C");
CREATE TYPE point2 AS (x int, y int);
GRANT USAGE ON TYPE size TO clerk;

CREATE FUNCTION weight(size DEFAULT 'small') RETURNS int IMMUTABLE RETURN CASE $1 WHEN 'small' THEN 1 ELSE 9 END;
CREATE FUNCTION heavier(size, size) RETURNS bool IMMUTABLE RETURN weight($1) > weight($2);
CREATE FUNCTION lighter(size, size) RETURNS bool IMMUTABLE RETURN weight($1) < weight($2);
CREATE OPERATOR >>> (leftarg = size, rightarg = size, function = heavier, commutator = <<<);
CREATE OPERATOR <<< (leftarg = size, rightarg = size, function = lighter, commutator = >>>);
CREATE CAST (size AS int) WITH FUNCTION weight(size);
CREATE FUNCTION add_weight(int, size) RETURNS int RETURN $1 + weight($2);
CREATE AGGREGATE total_weight(size) (sfunc = add_weight, stype = int, initcond = 0);
ALTER FUNCTION weight OWNER TO keeper;

CREATE TABLE item (
    id serial PRIMARY KEY,
    code int GENERATED ALWAYS AS IDENTITY UNIQUE DEFERRABLE,
    name app.citext NOT NULL,
    title text COLLATE app.swedish,
    size known_size DEFAULT 'large' CHECK (size >>> 'small' OR id > 0),
    sizes size[],
    amounts amount[],
    parcel parcel,
    parcels parcel[],
    place point2,
    days span,
    weeks span_multirange,
    fits size_span,
    grams int GENERATED ALWAYS AS (weight(size)) STORED,
    words tsvector GENERATED ALWAYS AS (to_tsvector('app.words', title)) STORED,
    EXCLUDE USING gist (days WITH &&)
);
CREATE INDEX item_weight ON item (weight(size)) INCLUDE (sizes) WHERE size = 'large';
CREATE INDEX ON item USING gin (sizes);
CREATE INDEX ON item (title, place, sizes, weeks);
CREATE UNIQUE INDEX item_name ON item (name);
ALTER TABLE item REPLICA IDENTITY USING INDEX item_name;
CREATE STATISTICS app.item_statistics ON size, (weight(size) + id) FROM item;
COMMENT ON COLLATION app.swedish IS 'a collation';
COMMENT ON STATISTICS app.item_statistics IS 'a statistics object';
COMMENT ON INDEX item_weight IS 'an index';
COMMENT ON CONSTRAINT item_pkey ON item IS 'a constraint';
INSERT INTO item (name, title, size, sizes, amounts, parcel, parcels, place, days, weeks, fits)
SELECT 'n' || g, 'running shoes', s, ARRAY[s, 'small'], ARRAY[g], p, ARRAY[p, NULL], (g, 1)::point2, span(g, g + 1),
       span_multirange(span(1, 2), span(g + 2, NULL)), size_span('small', s, '[]')
FROM generate_series(1, 40) g, LATERAL (SELECT (enum_range(NULL::size))[1 + g % 2] AS s) a,
     LATERAL (SELECT ROW(s, 7, ARRAY[s], 'item', 'x')::parcel AS p) b;
ALTER TYPE parcel DROP ATTRIBUTE gone;
ALTER TABLE item ADD COLUMN origin regclass DEFAULT 'item', ADD COLUMN extra size[] DEFAULT '{large}';
ALTER TABLE item SPLIT AT VALUES (20);
SELECT count(xmin) FROM item;
UPDATE item SET title = 'walking' WHERE id % 5 = 0;
GRANT SELECT (id, name, size), UPDATE (size) ON item TO clerk WITH GRANT OPTION;

CREATE TABLE pointers AS
SELECT 'item'::regclass AS class, '{item,pg_class}'::regclass[] AS classes, 'size[]'::regtype AS type, 'weight'::regproc AS function,
       'app'::regnamespace AS schema, 'public'::regnamespace AS public, 'clerk'::regrole AS role, 'app.words'::regconfig AS words,
       '>>>(size,size)'::regoperator AS operator, 'app.swedish'::regcollation AS order_by;
CREATE TABLE copies AS SELECT pointers AS whole FROM pointers;
CREATE TABLE typed OF point2 (PRIMARY KEY (x));
CREATE TABLE parent (id int CHECK (id > 0), CONSTRAINT own CHECK (id < 9) NO INHERIT);
CREATE TABLE child (more size) INHERITS (parent);
INSERT INTO child VALUES (10, 'small');

CREATE TABLE sale (item int REFERENCES item ON DELETE SET NULL (item), size size, day int, UNIQUE (size, day)) PARTITION BY LIST (size);
CREATE TABLE small_sale PARTITION OF sale (CHECK (day > 0)) FOR VALUES IN ('small');
CREATE TABLE large_sale PARTITION OF sale FOR VALUES IN ('large') PARTITION BY HASH (day);
CREATE TABLE even_sale PARTITION OF large_sale FOR VALUES WITH (modulus 2, remainder 0);
CREATE TABLE odd_sale PARTITION OF large_sale FOR VALUES WITH (modulus 2, remainder 1);
CREATE INDEX ON small_sale (item) WHERE weight(size) = 1;
ALTER TABLE small_sale ADD FOREIGN KEY (day) REFERENCES item;
CREATE TABLE refund (size size, day int, FOREIGN KEY (size, day) REFERENCES small_sale (size, day));
INSERT INTO sale SELECT id, size, id FROM item;
INSERT INTO refund VALUES ('small', 2);

CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO child VALUES (99, NEW.size); RETURN NEW; END $$;
CREATE TRIGGER touch AFTER INSERT ON sale FOR EACH ROW WHEN (NEW.size >>> 'small') EXECUTE FUNCTION touch();
CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON refund FROM item DEFERRABLE FOR EACH ROW EXECUTE FUNCTION touch();
CREATE FUNCTION noted() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN END $$;
CREATE EVENT TRIGGER noted ON ddl_command_end EXECUTE FUNCTION noted();
CREATE PROCEDURE sell(day int) BEGIN ATOMIC INSERT INTO sale VALUES (1, 'large', day); UPDATE item SET title = 'sold' WHERE id = 1; END;
ALTER TABLE sale ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON sale TO clerk USING (item IN (SELECT id FROM item WHERE size = 'small'));
COMMENT ON POLICY own ON sale IS 'a policy';
GRANT SELECT ON sale TO clerk;
CREATE VIEW app.report AS
SELECT i.name, (i.parcel).size, i.size::size::int AS weight, u.source, span(1, 3) AS days, 'item'::regclass AS class, 'size'::regtype AS type,
       'weight'::regproc AS function, '"@16400"' AS quoted, (SELECT total_weight(size) FROM sale) AS total
FROM item i, unnest(i.parcels) u WHERE i.size::size >>> 'small';
ALTER VIEW app.report OWNER TO keeper;
GRANT SELECT ON item, sale TO keeper;
CREATE MATERIALIZED VIEW totals AS SELECT size, array_agg(size) AS every FROM sale GROUP BY size;
CREATE TABLE tenant (id int PRIMARY KEY, size size) WITH (colocate_by = id, colocate_buckets = 8);
CREATE TABLE note (tenant int REFERENCES tenant, sizes size[], UNIQUE (tenant, sizes)) WITH (colocate_by = tenant, colocate_buckets = 8);
CREATE INDEX ON note (sizes);
INSERT INTO tenant SELECT id, size FROM item;
INSERT INTO note SELECT id, ARRAY[size] FROM item;
CREATE TABLE attachment (id int PRIMARY KEY, sizes size[], body text);
INSERT INTO attachment SELECT id, ARRAY[size], repeat(md5(name), 5000) FROM item WHERE id <= 3;
ANALYZE;
